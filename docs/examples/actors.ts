import { open, reject } from 'althing'

const althing = await open('memory:')
const accounts = althing.actors.open('accounts', {
  state: { balance: 0 },
  methods: {
    deposit(self, amount: number) {
      self.set('balance', self.state.balance + amount)
      return self.state.balance
    },
    pay(self, { to, amount }: { to: string; amount: number }) {
      if (amount > self.state.balance) throw reject('not enough money')
      self.set('balance', self.state.balance - amount)
      self.tell(to, 'deposit', amount)
    },
  },
})
await accounts.host() // in each process that should run a share

console.log(await accounts.call('ada', 'deposit', 100, { key: 'salary-1' })) // 100
console.log(await accounts.call('ada', 'deposit', 100, { key: 'salary-1' })) // 100
await accounts.call('ada', 'pay', { to: 'bob', amount: 30 })
await althing.close()
