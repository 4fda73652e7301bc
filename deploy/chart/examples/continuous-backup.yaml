# Continuous backup into a bucket, which can be restored to any second of the last two weeks. The Secret exists already:
#   kubectl create secret generic longhaul-bucket --from-file=credentials=s3.env
backup:
  url: s3://acme-backups/longhaul
  existingSecret: longhaul-bucket
  options: { region: eu-central-1 }
  keepFor: 14days
