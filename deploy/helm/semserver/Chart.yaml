apiVersion: v2
name: semserver
description: A distributed semaphore that speaks the Redis protocol
home: https://github.com/semserver/semserver
kubeVersion: ">=1.30.0-0"
# A release sets both versions from its tag.
version: 0.1.0
appVersion: 0.1.0
