docs/blocks/gateway.md:
  limits:
    'up to 2,000 rules': 'src/traffic/gateway-start.test.ts: takes 2,000 rules, and no more'
    'They remember 10,000': 'src/node/gateway-server.ts: recentRoutesMax = 10_000'
    'head of a request | 16 KiB': 'src/world/http-proxy/http1.ts: requestHeadBytesMax = 16 * 1024'
    'within 20 s | 431, 408': 'src/world/http-proxy/http1.ts: headersTimeout: Math.min(20_000'
    '16 MiB | 413': 'src/world/http-proxy/http-proxy.test.ts: a body over the bound is refused'
    '60 s | 408': 'src/traffic/gateway-patience.test.ts: an upload that falls silent is told so'
    'head of a reply | 256 KiB': 'src/traffic/gateway-replies.test.ts: a reply whose head is over the bound'
    '5 min | the connection breaks': 'src/traffic/gateway-patience.test.ts: when it falls silent the client is broken off'
    '10,000; 2,000; 50,000': 'src/traffic/gateway.test.ts: past the bound of requests under way'
    'does not connect within 2 s': 'src/world/http-proxy/http-proxy.ts: connectTimeoutMs: 2_000'
    'sends no reply within 30 s': 'src/traffic/gateway.test.ts: no reply in time is told as such'
    'A WebSocket opens at another after 5 s': 'src/traffic/requests/gateway-exchange.ts: handshakeMsMax = 5_000'
    'Five failures in a row': 'src/traffic/balancing/gateway-policy.test.ts: five failures in a row eject'
    'then longer, up to 60 s': 'src/traffic/balancing/gateway-policy.test.ts: twice as long, up to a bound'
    'At most half are ejected, and never the last': 'src/traffic/balancing/gateway-policy.test.ts: no more than the share is ejected'
    'at most 3 attempts': 'src/traffic/gateway-options.ts: attemptsMax: 3'
    '20 % of its requests plus 5 a second': 'src/traffic/balancing/gateway-policy.test.ts: the budget pays for a share of the requests'
    'Bodies over 64 KiB are not sent again': 'src/world/http-proxy/http-proxy.test.ts: too long to be held cannot be sent again'

docs/blocks/gateway-tls.md:
  limits:
    'open for one more second': 'src/world/http-proxy/http-proxy.ts: momentMs = 1_000'
    'HTTP/2 connection | 128': 'src/world/http-proxy/http2.ts: streamsMax = 128'
    'head of a request | 16 KiB': 'src/world/http-proxy/http1.ts: requestHeadBytesMax = 16 * 1024'
    '256 KiB for each request': 'src/world/http-proxy/http2.test.ts: an instance that takes no more stops the client'
    'TLS handshake | 10 s': 'src/world/http-proxy/http1.ts: handshakeMsMax = 10_000'
    'idle HTTP/2 connection | 60 s': 'src/world/http-proxy/http2.ts: idleMs = 60_000'
    '1,000, then 33 a second': 'src/world/http-proxy/http2.test.ts: a client that only opens and cancels is sent away'
    'TLS 1.2 is the oldest version': "src/world/http-proxy/server-certificates.ts: minVersion: 'TLSv1.2'"

docs/blocks/sessions.md:
  limits:
    'with 262,144 characters in all': 'src/traffic/sessions/sessions.test.ts: 262,144 or 1,000 messages wait for a client'
    'sessionsMax: 100_000': 'src/traffic/sessions/sessions.test.ts: a full worker takes no new session'
    'up to 1,000 messages': 'src/client/session-socket.ts: unreceivedMax = { messages: 1_000'
    'free after 10 s': "src/traffic/sessions/session-service.ts: ttl: '10s' }"
    'at a rate of 1,000 a second': 'src/client/session-socket.test.ts: comes back within the time that the worker told it'
    'still at work after 5 s': 'src/traffic/sessions/worker-sessions.ts: patienceMs = 5_000'
    '1 MiB as JSON in most': 'src/traffic/sessions/sessions.test.ts: a session whose state is $what begins anew'

docs/blocks/session-protocol.md:
  limits:
    'within 10 s sends': 'src/traffic/sessions/client-link.ts: openTimeoutMs = 10_000'
    'after up to 20 s': 'src/traffic/sessions/worker-sessions.ts: this.#parts.ttlMs + 2 * patienceMs'
    'At most 100 messages, and 262,144 characters': 'src/traffic/sessions/sessions.test.ts: closes the connection and harms nobody else'
    'at most 65,536 characters': 'src/traffic/sessions/sessions.test.ts: a message has 65,536 characters'
    'longer, up to 10 s': 'src/client/session-socket.ts: maxMs: 10_000'

docs/blocks/tracing.md:
  limits:
    'the first ten requests of each second': 'src/observe/tracing/tracer.test.ts: keeps the first requests of each second'
    'after its first 100 requests': 'src/observe/tracing/slow-threshold.ts: seenMin = 100'
    'up to ten requests a second': 'src/observe/tracing/tracer.test.ts: keeps ten outliers a second'
    '64 MiB each': 'src/node/observe/traces/trace-store.test.ts: lets whole traces go, the oldest first'
    'for up to a day': 'src/node/observe/traces/trace-store.test.ts: lets traces go by their age'
    'the last 5,000 traces': 'src/observe/tracing/tracer.test.ts: remembers so many traces that others know of'
    'at most 50,000 spans': 'src/observe/tracing/known-traces.ts: operationsMax = 50_000'
    'at most 1,000 spans waiting': 'src/observe/peer-reports.test.ts: a trace with too many spans'
  figures:
    'request through the gateway |': npm run headline -- tracing --overhead

docs/blocks/logs.md:
  limits:
    'answer within 2 s': 'src/node/observe/other-members.ts: timeoutMs = 2_000'
    '16 MiB of lines for up to a day': 'src/node/observe/logs/log-store.test.ts: by their bytes and their age'
    'up to 10,000 lines': 'src/node/observe/sending/outbox.test.ts: drops what it has no room for'
    'cut at 4,096 characters': 'src/observe/logs/written-line.test.ts: texts are cut at 4,096 characters'

docs/blocks/figures.md:
  limits:
    'up to 100 letters': 'src/contracts/figures.ts: [a-z][a-z0-9_.]{0,99}'
    'at most 8 labels': 'src/node/observe/figures/program-figures.test.ts: names, numbers and labels are checked'
    'cut at 200 characters': 'src/observe/figures/figure-totals.test.ts: long texts and many labels are cut'
    '1,000 combinations': 'src/node/observe/figures/program-figures.ts: seriesMax = 1_000'
    'a node 2,000': 'src/node/node-server.ts: figuresMax = 2_000'
    'send every 5 s': 'src/node/observe/figures/program-figures.ts: sendMs = 5_000'

docs/blocks/actors.md:
  limits:
    'there may be 32': 'src/actors/limits.test.ts: at most 32 parts and 1,024 partitions'
    'at most 1,024': 'src/actors/limits.test.ts: at most 32 parts and 1,024 partitions'
    "at most `'1s'`": 'src/actors/actor-calls.test.ts: calls and hosts name the field'
    'a repeat within a minute': 'src/actors/actor-calls.test.ts: keeps a key for a minute'
    'at most 60,000': 'src/actors/limits.test.ts: works, and one more is'
    'for 75 to 90 seconds': 'src/actors/actor-parts.ts: receiptMs: 75_000'
    'given up after a minute': 'src/actors/actor-calls.test.ts: a method that never ends is given up'
    '10,000 calls wait for one actor': 'src/actors/actor-calls.test.ts: a full mailbox refuses calls'
    '100,000 in one process': 'src/actors/actor-parts.ts: callsMax: 100_000'
    'passes 1 MiB': 'src/actors/limits.test.ts: works, and one more is'
    'over 126 parts and tells': 'src/actors/limits.test.ts: works, and one more is'
  figures:
    'about 450 bytes of heap': npm run bench -- actors

docs/blocks/fastify.md:
  limits:
    'waits up to 30 s': 'src/frameworks/request-guard.ts: drainMs = 30_000'

docs/blocks/middleware.md:
  limits:
    'its /64 network': 'src/frameworks/peer-reports.test.ts: another address of its IPv6 network'
    '`too-large` (64 KiB)': 'src/frameworks/sessions/session-store.ts: bytesMax: 64 * 1024'
    'they end within an hour': 'src/frameworks/sessions/session-records.ts: endedMs = 3_600_000'
    'a tenth of their calls': 'src/resilience/rate-limit.ts: aloneShare = 0.1'
    'up to an eighth longer': 'src/frameworks/sessions/session-life.ts: spareShare = 1 / 8'

docs/blocks/agora.md:
  limits:
    'its last 20 posts': 'apps/agora/src/agora.test.ts: old posts are forgotten'
    'keeps the posts for a minute': 'apps/agora/src/audience.ts: keptMs = 60_000'
    'open requests within 10 s': 'apps/agora/src/worker.ts: finishMs = 10_000'
    'up to 5 s later': "apps/agora/src/post-feed.ts: ttl: '5s'"
    'goes after 10 s': "apps/agora/src/worker.ts: ttl: '10s'"

docs/blocks/agora-api.md:
  limits:
    '16 to 128 characters': 'apps/agora/src/limits.ts: tokenLengthMax: 128'
    'at most 100 agents': 'apps/agora/src/agora.test.ts: oneself, nobody, or too many is refused'
    'up to 500 characters': 'apps/agora/src/limits.ts: postLengthMax: 500'
    'newest first, at most 100': 'apps/agora/src/limits.ts: timelineMax: 100'
    'up to 64 characters': 'apps/agora/src/limits.ts: retryKeyLengthMax: 64'
    '200 requests a second': 'apps/agora/src/link.test.ts: an agent that asks too often is refused'
    'array of up to 4 MiB': 'apps/agora/src/link.test.ts: over the size of a frame ends the link'
    'The eleventh closes the link': 'apps/agora/src/link.test.ts: ends the link when it goes on'
    '32 MiB behind': 'apps/agora/src/limits.ts: linkQueueBytesMax: 32 * 1024 * 1024'
    '256 links': 'apps/agora/src/limits.ts: linksMax: 256'
    '20,000 WebSockets': 'apps/agora/src/limits.ts: socketsMax: 20_000'
    '200,000 connected agents': 'apps/agora/src/limits.ts: onlineMax: 200_000'
    '100,000 open requests': 'apps/agora/src/limits.ts: linkRequestsMax: 100_000'
    '`picture` of up to 4 MiB': 'apps/agora/src/page.test.ts: or too large, makes no post'
    'at most 16 KiB': 'apps/agora/src/limits.ts: requestBytesMax: 16 * 1024'

docs/blocks/agora-figures.md:
  figures:
    'a million agents at 3,000 interactions a second': npm run headline -- agora --rate 3000 --minutes 30 --faults
    'about a fifth of its 10 s windows': npm run headline -- agora --rate 3000 --minutes 30 --faults
    '| agents | 10,000 | 100,000 | 1,000,000 |': npm run bench -- agora-size

docs/blocks/agora-load.md:
  limits:
    'Up to 1,000 have their own WebSocket': 'apps/agora/src/load-shape.ts: socketsMax = 1_000'
    'up to 3 % too high': 'apps/agora/src/load.test.ts: percentiles are right to 3 %'
    'not answered within 10 s': 'apps/agora/src/load.test.ts: a request without an answer fails once'
    'up to 1,000 acknowledged posts': 'apps/agora/src/load-audit.ts: keptMax = 1_000'
    'over 20 s counts as missed': 'apps/agora/src/load.test.ts: a push that does not come counts as missed'
  figures:
    'over a tenth follow the most popular': npx vitest run --project unit apps/agora/src/population.test.ts

docs/blocks/agora-services.md:
  limits:
    'up to 16 posts': 'apps/agora/src/services/rules.test.ts: at most 8 become so'
    'may be 7 s old': "apps/agora/src/services/hot-posts.ts: staleFor: '2s'"
    '5,000 to 10,000 posts': 'apps/agora/src/services/search.ts: indexedMax = 10_000'
    'More than 60 posts in 30 s': 'apps/agora/src/post-analysis.test.ts: leaves out agents that flood or repeat'
    'the first five': 'apps/agora/src/services/notifications.ts: mentionsMax = 5'
    'keeps the newest 20': 'apps/agora/src/services/rules.test.ts: an agent keeps the newest notifications'
    'A retry key lasts 5 minutes': "apps/agora/src/services/tips.ts: keepFor: '5m'"
    'after 200 turns': 'apps/agora/src/services/guide.ts: turnsMax = 200'
    '30 tips': "apps/agora/src/services/tips.ts: limitPerAgent(althing, 'tips', 30)"
    '10 reports a minute': "apps/agora/src/services/moderation.ts: limitPerAgent(althing, 'reports', 10)"

docs/blocks/agora-wall.md:
  limits:
    'the ten newest posts': 'apps/agora/src/page.test.ts: reach a page as a sample'
    'keep 30 minutes': 'apps/agora/src/wall/wall.test.ts: keeps half an hour of seconds'
    'up to 64 KiB': 'apps/agora/src/wall/wall-api.ts: reportBytesMax = 64 * 1024'
    'within 30 s of the wall': 'apps/agora/src/wall/load-history.ts: lateSecondsMax = 30'
