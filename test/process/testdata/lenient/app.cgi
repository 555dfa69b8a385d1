#!/usr/bin/perl
# A CGI program that behaves as lenientServers in unparsed_requests_test.go describes. Apache logs.
my $body = pack "H*", $ENV{HTTP_X_BODY};
print "Status: ", $ENV{HTTP_X_STATUS} // 200, " Status\r\n";
print "Content-Length: ", length $body, "\r\n" unless $ENV{HTTP_X_STREAM};
print "Content-Type: text/plain\r\n\r\n", $body;
