# Scene: canaries
apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: stepped}
spec:
  provider: mesh-node
  targetRef: {apiVersion: v1, kind: Service, name: web}
  service: {port: 8080, timeout: 5s}
  progressDeadlineSeconds: 60
  skipAnalysis: true
  suspend: true
  revertOnDeletion: true
  analysis:
    interval: 30s
    threshold: 5
    stepWeight: 5
    maxWeight: 40
    stepWeightPromotion: 20
    alerts: [{name: on-call}]
    sessionAffinity: {cookieName: side}
    metrics:
    - {name: request-success-rate, thresholdRange: {min: 95}, interval: 1m}
    - {name: request-duration, thresholdRange: {max: 500}}
---
apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: listed}
spec:
  provider: mesh-node
  targetRef: {kind: Service, name: other}
  analysis: {stepWeights: [2, 10, 50], metrics: [{name: request-success-rate, threshold: 95}]}
