import { open } from 'althing'
import { startApp } from '../app-target.ts'
import { compute, type Entry, timeoutMs } from '../entry.ts'

export function actorEntry(description: string, actors: number, work: () => unknown): Entry {
  const openActors = async (url: string) =>
    (await open(url)).actors.open('carts', {
      state: { count: 0 },
      methods: {
        token: (self) => self.token,
        add(self) {
          self.set('count', self.state.count + 1)
          return work()
        },
      },
    })
  return {
    description,
    start: startApp,
    async serve(url) {
      await (await openActors(url)).host()
      return url
    },
    async connect(url) {
      const carts = await openActors(url)
      const token = await carts.call('witness', 'token')
      return {
        call: (index) => carts.call(`cart-${index % actors}`, 'add', undefined, { timeout: timeoutMs }),
        hasLostLease: async () => (await carts.call('witness', 'token')) !== token,
      }
    },
  }
}

export const entry = actorEntry('1,000 actors whose method computes for 4 ms and writes', 1_000, () =>
  compute(4),
)
