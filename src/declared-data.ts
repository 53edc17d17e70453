import { actorInventory } from './actors/actor-inventory.ts'
import type { BlockName } from './blocks.ts'
import { cacheInventory } from './cache/cache-inventory.ts'
import { computeInventory } from './compute/compute-inventory.ts'
import type { BlockData } from './contracts/block-data.ts'
import { blobsPrefix } from './contracts/file-marks.ts'
import { configInventory } from './coordination/config/config-inventory.ts'
import { cronInventory } from './coordination/cron/cron-inventory.ts'
import { discoveryInventory } from './coordination/discovery/discovery-inventory.ts'
import { electionInventory } from './coordination/election/election-inventory.ts'
import { lockInventory } from './coordination/locks/lock-inventory.ts'
import { atomicInventory } from './coordination/primitives/atomic-inventory.ts'
import { barrierInventory } from './coordination/primitives/barrier-inventory.ts'
import { counterInventory } from './coordination/primitives/counter-inventory.ts'
import { latchInventory } from './coordination/primitives/latch-inventory.ts'
import { semaphoreInventory } from './coordination/semaphores/semaphore-inventory.ts'
import { treeInventory } from './coordination/tree/tree-inventory.ts'
import { fileInventory } from './files/file-inventory.ts'
import { idInventory } from './ids/id-inventory.ts'
import { busInventory } from './messaging/bus/bus-inventory.ts'
import { queueInventory } from './messaging/queues/queue-inventory.ts'
import { topicInventory } from './messaging/topics/topic-inventory.ts'
import { resilienceInventory } from './resilience/resilience-inventory.ts'
import { streamInventory } from './streams/stream-inventory.ts'
import { gatewayInventory } from './traffic/gateway-inventory.ts'
import { sessionInventory } from './traffic/sessions/session-inventory.ts'
import { transactionInventory } from './transactions/transaction-inventory.ts'

/** `system`: the nodes, and what all blocks share. `user`: all that no block declares. */
export type DataOwner = BlockName | 'gateway' | 'system' | 'user'

/** A block without an entry does not compile. The list is apart from `blocks.ts`, so that applications do not load it. */
export const declaredData: Readonly<Record<DataOwner, BlockData>> = {
  user: { keys: [{ prefix: '', lifetime: 'expiring' }], blobs: '', toFree: 'althing del PREFIX --prefix' },
  locks: lockInventory,
  elections: electionInventory,
  discovery: discoveryInventory,
  cron: cronInventory,
  config: configInventory,
  ids: idInventory,
  resilience: resilienceInventory,
  bus: busInventory,
  queues: queueInventory,
  topics: topicInventory,
  streams: streamInventory,
  caches: cacheInventory,
  transactions: transactionInventory,
  files: fileInventory,
  compute: computeInventory,
  actors: actorInventory,
  sessions: sessionInventory,
  semaphores: semaphoreInventory,
  barriers: barrierInventory,
  latches: latchInventory,
  counters: counterInventory,
  atomics: atomicInventory,
  tree: treeInventory,
  gateway: gatewayInventory,
  calls: { keys: [] },
  // Each sharded store has an inventory of its own.
  shards: { keys: [] },
  system: {
    keys: [
      { prefix: '/althing/accepted/', lifetime: 'process' },
      { prefix: '/althing/alerts/', lifetime: 'durable' },
      { prefix: '/althing/doctor/', lifetime: 'process' },
      { prefix: '/althing/etcd/', lifetime: 'expiring', isRenewable: true },
      { prefix: '/althing/fencing/', lifetime: 'durable' },
      { prefix: '/althing/zookeeper/', lifetime: 'process' },
      { prefix: blobsPrefix, lifetime: 'local' },
      { prefix: '\u0001althing/migration', lifetime: 'local' },
    ],
  },
}
