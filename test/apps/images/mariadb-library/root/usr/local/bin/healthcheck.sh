#!/bin/bash
exec mariadb-admin --no-defaults --host 127.0.0.1 ping
