README.md:
  limits:
    '2 GiB by default': 'src/engines/core/store-admission.ts: quotaBytes: 2 * 1024 ** 3'
    'a value has at most 1 MiB': 'src/node/http/http-api.test.ts: a value over the limit is refused'
  figures:
    '[Agora](docs/headlines.md#agora)': npm run headline -- agora --rate 3000 --minutes 30 --faults
    '[Partition](docs/headlines.md#partition)': npm run headline -- partition
    '[Gateway](docs/headlines.md#gateway)': npm run headline -- traffic
    '[Cache](docs/headlines.md#cache)': npm run headline -- cache
    '[Hash ring](docs/headlines.md#hash-ring)': npm run headline -- ring
    '[Shared breakers](docs/headlines.md#shared-breakers)': npm run headline -- resilience
    '[Scheduler](docs/headlines.md#scheduler)': npm run headline -- scheduler
    '[Tracing](docs/headlines.md#tracing)': npm run headline -- tracing
bench/README.md:
  figures:
    'etcd: put; get; txn': npm run bench -- front-doors
    'import to first write': npm run bench -- start-up
    'Measured beside a bare client': npm run bench -- engines
    'ratio beside BullMQ': npm run bench -- queue
    'batches of 100, beside Redis': npm run bench -- topic
    'a node holds 10 GiB': npm run bench -- topic-size
    'beside code by hand': npm run bench -- streams
    'random updates a second': npm run bench -- stream-size
    'write large, MiB/s': npm run bench -- files
    'the rate does not fall as it fills': npm run bench -- files-size
    'MB of data for each second of CPU time': npm run bench -- erasure
