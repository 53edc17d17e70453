import type { BlockData } from '../../contracts/block-data.ts'

export const queueInventory: BlockData = {
  keys: [
    { prefix: '/althing/queues/', lifetime: 'durable' },
    { prefix: '/althing/queues/*/workers/', lifetime: 'process' },
    { prefix: '/althing/queues/*/dispatcher', lifetime: 'process' },
    { prefix: '/althing/queues/*/figures', lifetime: 'process' },
    { prefix: '/althing/bullmq/', lifetime: 'durable' },
  ],
}
