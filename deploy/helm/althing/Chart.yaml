apiVersion: v2
name: althing
description: An Althing cluster with probes, rolling upgrades and scheduled backups
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"
