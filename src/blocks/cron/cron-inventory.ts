import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const cronInventory: BlockData = {
  workers: [{ kind: 'cron', prefix: '/althing/cron/clocks/' }],
  keys: [
    { prefix: '/althing/cron/', lifetime: 'process' },
    { prefix: '/althing/cron/schedules/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/cron-history/', lifetime: 'durable', decode: recordIn },
  ],
}
