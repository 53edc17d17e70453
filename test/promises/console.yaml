docs/blocks/console.md:
  limits:
    'more than 2,000 entries behind': 'console/src/live/cluster-health.test.ts: speaks of a follower only when it is far behind'
    'The charts show the last five minutes': 'console/src/live/rate-history.ts: windowSeconds = 300'
    'stops after 100,000 keys': 'src/node/http/store/key-search.test.ts: a search for what is rare ends at its bound'
    'Beyond 60 operations': 'console/src/views/traces/waterfall.test.ts: a trace is shown whole up to 60 operations'
    'the 30 longest waits and up to 30 failures': 'console/src/views/traces/waterfall.test.ts: of a long trace the 30 longest waits'
    'After 4 to 5 s of silence': 'console/src/live/live-state.ts: staleMs = 4_000'
docs/blocks/console-pages.md:
  limits:
    'the last 50 routes': 'console/src/live/gateway-summary.test.ts: the newest 50 routes of all gateways'
