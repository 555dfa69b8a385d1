// A server that behaves as lenientServers in unparsed_requests_test.go describes.
const fs = require("fs");
const http = require("http");

const [host, port] = process.argv[2].split(":");

http.createServer((request, response) => {
  fs.appendFileSync("clients.log", request.headers["x-forwarded-for"] + "\n");
  response.statusCode = Number(request.headers["x-status"] ?? 200);
  if (request.headers["x-length"]) {
    response.setHeader("Content-Length", request.headers["x-length"]);
  }
  if (request.headers["x-stream"]) {
    response.flushHeaders();
  }
  response.end(Buffer.from(request.headers["x-body"] ?? "", "hex"));
}).listen(Number(port), host);
