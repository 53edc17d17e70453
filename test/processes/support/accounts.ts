import type { Althing } from 'althing'

/** Actors that count what they have paid, and tell the payee. Each answer names the process that gave it. */
export function openAccounts({ actors }: Pick<Althing, 'actors'>) {
  return actors.open('accounts', {
    state: { paid: 0, received: 0 },
    partitions: 12,
    methods: {
      pay: (self, to: string) => {
        self.set('paid', self.state.paid + 1)
        self.tell(to, 'receive')
        if (self.state.paid % 10 === 0) self.timers.set(`${self.state.paid}`, { after: 100, method: 'book' })
        return { paid: self.state.paid, token: self.token, pid: process.pid }
      },
      book: (self) => self.list('ledger').push('ten payments'),
      booked: (self) => self.list('ledger').length(),
      receive: (self) => self.set('received', self.state.received + 1),
      read: ({ state: { paid, received }, token }) => ({ paid, received, token, pid: process.pid }),
    },
  })
}
