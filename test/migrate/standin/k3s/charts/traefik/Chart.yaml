apiVersion: v2
name: traefik
version: 37.1.1+up37.1.0
appVersion: v3.5.1
