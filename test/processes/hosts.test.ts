import { describe, test, type TestContext } from 'vitest'
import type { ProbeName } from '../hosts/application.ts'
import type { Backend } from '../hosts/backend.ts'
import { Deployment } from '../hosts/deployment.ts'
import {
  cutPair,
  dropInbound,
  dropOutbound,
  type Fault,
  forget,
  isolate,
  move,
  throttle,
} from '../hosts/faults.ts'
import { etcd, kafka, minio, nats, postgres, redis } from '../hosts/outside-servers.ts'
import { namespacesUnavailable } from '../hosts/private-network.ts'
import { securedCluster } from '../hosts/secured-cluster.ts'

const unavailable = namespacesUnavailable()

const cluster = securedCluster(
  3,
  `--http 0.0.0.0:7500 --http-insecure --dns 0.0.0.0:8600 --dns-insecure
   --etcd 0.0.0.0:2379 --zookeeper 0.0.0.0:2181 --endpoint-insecure`,
)

const onAnyStore: ProbeName[] = ['watch', 'shortTimeout', 'lock', 'queue', 'bus', 'cache', 'actors']

/** `hosts` are those that app1 depends on. */
function everyFault(hosts: readonly string[]): Fault[] {
  const [first = '', second = 'app1'] = hosts
  return [
    ...[forget, ...hosts.map(move)],
    ...[isolate('app1'), dropInbound('app2'), dropOutbound('app1'), cutPair(first, second), throttle(first)],
  ]
}

function recovers(backends: Backend[], probes: ProbeName[], faults = everyFault(backends[0]?.hosts ?? [])) {
  return async ({ skip, onTestFinished, task }: TestContext): Promise<void> => {
    skip(unavailable !== undefined, unavailable)
    const deployment = await Deployment.create(backends, probes)
    onTestFinished(() => deployment.network.close())
    await deployment.install()
    await deployment.recovery()
    for (const fault of faults) {
      await fault.run(deployment)
      const seconds = await deployment.recovery().catch((cause: unknown) => {
        throw new Error(`no recovery from "${fault.name}"`, { cause })
      })
      process.stdout.write(`${task.name}, ${fault.name}: seconds to recover ${JSON.stringify(seconds)}\n`)
    }
  }
}

describe('recovery from network faults between several hosts', () => {
  test(
    'a secured cluster, briefly',
    { tags: 'long' },
    recovers([cluster], ['watch', 'queue', 'actors', 'replicas'], [isolate('app1'), forget]),
  )
  test('etcd at a new address', recovers([etcd(1)], ['watch', 'shortTimeout'], [move('etcd1')]))

  describe('every fault', { tags: 'long' }, () => {
    test('on a secured cluster', recovers([cluster], [...onAnyStore, 'topic', 'files', 'replicas']))
    test('on PostgreSQL', recovers([postgres], [...onAnyStore, 'ownPool']))
    test('on Redis', recovers([redis], [...onAnyStore, 'topic']))
    test('on etcd', recovers([etcd(3)], onAnyStore))
    test('on NATS', recovers([nats], [...onAnyStore, 'topic']))
    test('on Kafka', recovers([kafka, redis], ['topic']))
    test('on S3', recovers([minio, redis], ['files']))
    test('on the other APIs', recovers([cluster], ['dns', 'etcdApi', 'zooKeeperApi', 's3Api']))
    test(
      'between peers',
      recovers(
        [redis],
        ['actors', 'mapReduce', 'membership', 'replicatedCache', 'bully', 'ring', 'raft'],
        everyFault(['app2']),
      ),
    )
    test('over HTTP', recovers([redis], ['calls', 'gateway', 'sidecar', 'sessions'], everyFault(['app2'])))
  })
})
