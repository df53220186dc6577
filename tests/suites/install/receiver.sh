#!/bin/sh
# Answers one HTTP request on standard input, and logs it. Only a secret topic is accepted.
read -r request
length=0
while read -r name value && [ -n "$value" ]; do
    case $name in [Cc]ontent-[Ll]ength:) length=$(echo "$value" | tr -d '\r') ;; esac
    request="$request $name $value"
done
request="$request $(head -c "$length")"
case $request in *s3cret-*) status="200 OK" && echo "$request" >>/root/alerts ;; *) status="404 Not Found" ;; esac
printf 'HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$status"
