// The keys that topics use and how long each kind lasts, for backup, migration and `doctor`.
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { movedPosition } from './feeds/move-feed.ts'

export const topicInventory: BlockData = {
  workers: [{ kind: 'consumer', prefix: '/althing/topics/*/groups/*/members/' }],
  keys: [
    { prefix: '/althing/topics/', lifetime: 'process' },
    { prefix: '/althing/topics/*/groups/*/offsets/', lifetime: 'durable', decode: recordIn },
    // A migration drops this record, as the new store may be the log itself. The topic's next user rewrites it.
    {
      prefix: '/althing/topics/*/log',
      lifetime: 'durable',
      decode: recordIn,
      rewrite: async ({ key }) => ({ key }),
    },
    { prefix: '/althing/topics/*/configured/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/topics/*/feeds/*/late/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/topics/*/dead/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/topics/*/replays/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/topics/_writers/*/decision', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/topics/_writers/logs/', lifetime: 'durable', decode: recordIn },
    {
      prefix: '/althing/topics/*/feeds/*/position',
      lifetime: 'durable',
      decode: recordIn,
      rewrite: movedPosition,
    },
  ],
  topics: '',
}
