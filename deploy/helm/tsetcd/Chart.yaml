apiVersion: v2
name: tsetcd
description: A tsetcd cluster, with optional TLS, authentication and continuous backup
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: '>=1.27.0-0'
