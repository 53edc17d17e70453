// The keys that actors use and how long each kind lasts, for backup, migration and `doctor`.
import { markMigrated } from '../../core/block/pairing.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const actorInventory: BlockData = {
  toFree: 'destroy unused actors and drop their dead letters',
  workers: [{ kind: 'actors', prefix: '/althing/actors/*/live/hosts/' }],
  keys: [
    { prefix: '/althing/actors/', lifetime: 'durable' },
    { prefix: '/althing/actors/*/live/', lifetime: 'process' },
    { prefix: '/althing/actors/*/figures/', lifetime: 'process' },
    { prefix: '/althing/actors/*/gates/', lifetime: 'process' },
    { prefix: '/althing/actors/*/receipts/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/results/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/mail/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/crashes/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/live/schema', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/told/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/timers/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/due/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/outbox/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/dead/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/live/homes', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/live/owns/', lifetime: 'durable' },
    { prefix: '/althing/actors/*/live/relays', lifetime: 'durable' },
    { prefix: '/althing/actors/*/home/paused', lifetime: 'process' },
    { prefix: '/althing/actors/*/home/pair/', lifetime: 'durable', rewrite: markMigrated },
    { prefix: '/althing/actors/*/relay/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/actors/*/recent/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/kept/', lifetime: 'expiring' },
  ],
}
