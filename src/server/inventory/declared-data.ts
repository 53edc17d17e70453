import { actorInventory } from '../../blocks/actors/actor-inventory.ts'
import type { BlockName } from '../../blocks/list.ts'
import { cacheInventory } from '../../blocks/cache/cache-inventory.ts'
import { computeInventory } from '../../blocks/compute/compute-inventory.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'
import { blobsPrefix } from '../../core/contracts/file-marks.ts'
import { configInventory } from '../../blocks/config/config-inventory.ts'
import { cronInventory } from '../../blocks/cron/cron-inventory.ts'
import { discoveryInventory } from '../../blocks/discovery/discovery-inventory.ts'
import { electionInventory } from '../../blocks/elections/election-inventory.ts'
import { lockInventory } from '../../blocks/locks/lock-inventory.ts'
import { atomicInventory } from '../../blocks/primitives/atomic-inventory.ts'
import { barrierInventory } from '../../blocks/primitives/barrier-inventory.ts'
import { counterInventory } from '../../blocks/primitives/counter-inventory.ts'
import { latchInventory } from '../../blocks/primitives/latch-inventory.ts'
import { semaphoreInventory } from '../../blocks/semaphores/semaphore-inventory.ts'
import { treeInventory } from '../../blocks/tree/tree-inventory.ts'
import { fileInventory } from '../../blocks/files/file-inventory.ts'
import { idInventory } from '../../blocks/ids/id-inventory.ts'
import { busInventory } from '../../blocks/bus/bus-inventory.ts'
import { queueInventory } from '../../blocks/queues/queue-inventory.ts'
import { topicInventory } from '../../blocks/topics/topic-inventory.ts'
import { resilienceInventory } from '../../blocks/resilience/resilience-inventory.ts'
import { streamInventory } from '../../blocks/streams/stream-inventory.ts'
import { gatewayInventory } from '../../blocks/gateway/gateway-inventory.ts'
import { sessionInventory } from '../../blocks/sessions/session-inventory.ts'
import { transactionInventory } from '../../blocks/transactions/transaction-inventory.ts'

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
