names: ["docker.io/tomsquest/docker-radicale:3"]
packages: [radicale, curl]
config: {Cmd: [radicale, --config, /config/config]}
