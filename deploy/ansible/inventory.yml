pen:
  hosts:
    pen1: {ansible_host: 10.0.0.11}
    pen2: {ansible_host: 10.0.0.12}
    pen3: {ansible_host: 10.0.0.13}
  vars:
    pen_vip: 10.0.0.10/24
    pen_listen: 80
    pen_servers:
      - web1 10.0.1.1:80
      - web2 10.0.1.2:80
