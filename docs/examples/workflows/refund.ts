import assert from 'node:assert'
import { type Althing, reject } from 'althing'
import { testWorkflow } from 'althing/testing/workflows'

function openWallets(althing: Althing) {
  return althing.actors.open('wallets', {
    state: { balance: 10 },
    methods: {
      async pay(self, { id, amount }: { id: string; amount: number }) {
        if ((await self.map('payments').get(id)) !== undefined) return
        if (amount > self.state.balance) throw reject('not enough money')
        self.set('balance', self.state.balance - amount)
        self.map('payments').set(id, amount)
      },
      async refund(self, id: string) {
        const paid = (await self.map<number>('payments').get(id)) ?? 0
        self.set('balance', self.state.balance + paid)
        self.map('payments').set(id, 0) // a late or repeated call now changes nothing
      },
      balance: (self) => self.state.balance,
    },
  })
}

// Whether the payment is accepted or refused, and wherever the worker crashes, the rollback restores the balance.
for (const amount of [4, 50])
  await testWorkflow(
    async ({ althing }) => {
      const wallets = openWallets(althing)
      await wallets.host()
      const rentals = althing.workflows.open('rental', async (workflow) => {
        await workflow.step('pay', ({ key }) => wallets.call('ada', 'pay', { id: key, amount }), {
          compensate: (_result, { stepKey }) => wallets.call('ada', 'refund', stepKey),
        })
        throw reject('no bike is free')
      })
      await assert.rejects(rentals.run(null), amount > 10 ? /not enough money/ : /no bike/)
      assert.equal(await wallets.call('ada', 'balance'), 10)
    },
    { crashes: true },
  )
