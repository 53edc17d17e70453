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
        return { paid: self.state.paid, token: self.token, pid: process.pid }
      },
      receive: (self) => self.set('received', self.state.received + 1),
      read: ({ state: { paid, received }, token }) => ({ paid, received, token, pid: process.pid }),
    },
  })
}
