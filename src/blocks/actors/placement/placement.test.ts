import { expect, test } from 'vitest'
import type { LiveHost, Owner } from '../directory.ts'
import { planMoves } from './placement.ts'

const hostOf = (id: number): LiveHost => ({
  id: String(id),
  lease: id,
  address: '',
  program: '',
  secret: '',
  methods: [],
  isSealed: false,
})

/** Lets all hosts act on the same view until none has anything to do. Returns how many partitions were released. */
function settle(hosts: readonly LiveHost[], owners: (Owner | undefined)[]): number {
  for (let released = 0; ;) {
    const plans = hosts.map((host) => ({ host, ...planMoves({ hosts, owners }, host.id) }))
    if (plans.every(({ claim, release }) => claim.length + release.length === 0)) return released
    for (const { host, claim, release } of plans) {
      for (const partition of claim) {
        expect(owners[partition]).toBeUndefined()
        owners[partition] = { host, token: 1 }
      }
      for (const partition of release) owners[partition] = undefined
      released += release.length
    }
  }
}

test.each([1, 7, 64])('hosts share %i partitions evenly, and only a newcomer’s share moves', (count) => {
  const owners = Array.from({ length: count }, (): Owner | undefined => undefined)
  const hosts: LiveHost[] = []
  const expectEven = (): void => {
    const shares = hosts.map((host) => owners.filter((owner) => owner?.host === host).length)
    expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(1)
    expect(owners).not.toContain(undefined)
  }
  for (let id = 0; id < 10; id++) {
    hosts.push(hostOf(id))
    expect(settle(hosts, owners)).toBe(id === 0 ? 0 : Math.floor(count / hosts.length))
    expectEven()
  }
  while (hosts.length > 1) {
    const [gone] = hosts.splice(hosts.length % 3 === 0 ? 0 : 1, 1)
    for (const [partition, owner] of owners.entries()) if (owner?.host === gone) owners[partition] = undefined
    expect(settle(hosts, owners)).toBe(0)
    expectEven()
  }
})
