# Differences from upstream that are bugs or missing features, in the format of intended.yaml.
# Remove the entry when you fix one.
objects: []
schemas: []
custom: []
quotas: []
policies: []
scheduling: []
