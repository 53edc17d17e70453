import { open } from 'althing'
import type { Fold } from 'althing/messaging'
import { z } from 'zod'

const althing = await open('memory:')
const amount = { schema: z.number().positive() }
const types = { deposited: amount, withdrawn: amount }
const accounts = althing.topics.events('accounts', { types, partitions: 4 })

const balance: Fold<typeof types, number> = {
  initial: () => 0,
  apply: (sum, { type, data }) => (type === 'deposited' ? sum + data : sum - data),
  snapshot: { name: 'balance' },
}

await accounts.append('ann', [{ type: 'deposited', data: 100 }], { expectedVersion: 0 })
await accounts.execute('ann', balance, (sum) => {
  if (sum < 30) throw new Error('not enough money')
  return [{ type: 'withdrawn', data: 30 }]
})
console.log(await accounts.load('ann', balance)) // { state: 70, version: 2 }

const turnover = accounts.projection('turnover', {
  async apply({ stream, data }, state) {
    state.put(stream, ((await state.get<number>(stream)) ?? 0) + data)
  },
})
turnover.start()
await turnover.caughtUp()
console.log(await accounts.readModel('turnover').get('ann')) // 130
await althing.close()
