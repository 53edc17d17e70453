apiVersion: v2
name: althing
description: An Althing cluster with probes, rolling upgrades and scheduled backups
type: application
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.27.0-0"
