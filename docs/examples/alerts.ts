import { open } from 'althing'

const althing = await open('memory:') // your cluster: 'althing://10.0.0.1:7400'

await althing.config.set(
  'alerts',
  {
    webhook: 'http://127.0.0.1:9000/hook',
    rules: [
      {
        name: 'FewOrders',
        severity: 'page',
        summary: '{value} jobs a second come into {queue}: that is unusual for the hour',
        metric: 'althing_queue_jobs_per_second',
        where: { queue: 'orders', event: 'added' },
        by: ['queue'],
        unusual: 'low',
        for: '10m',
      },
    ],
  },
  { author: 'ada', message: 'tell the chat' },
)

const { stable } = await althing.config.get('alerts')
console.log(Object.keys(stable.values)) // [ 'rules', 'webhook' ]
await althing.close()
