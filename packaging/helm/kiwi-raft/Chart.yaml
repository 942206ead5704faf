apiVersion: v2
name: kiwi-raft
description: Strongly consistent Redis-protocol storage, on an embedded engine or in front of Kiwi
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.30.0-0"
