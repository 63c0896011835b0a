names: [skiff.test/sqlite:3]
packages: [sqlite3]
config: {User: "1001"}
