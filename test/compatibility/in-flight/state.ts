import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, type Scenario, secondClient } from './scenario.ts'

const values = ['Þingvellir 🦊', '7', 7, -1.5, null, { 10: [true], größe: {} }]

export const keys: Scenario<readonly string[]> = {
  async begin({ store }) {
    for (const [i, key] of awkwardKeys.entries()) await store.put(`awkward/${key}`, values[i])
    return (await store.list('awkward/')).items.map(({ key }) => key)
  },
  async resume({ store }, order) {
    assert.deepEqual(
      (await store.list('awkward/')).items.map(({ key }) => key),
      order,
    )
    for (const [i, key] of awkwardKeys.entries())
      assert.deepEqual((await store.get(`awkward/${key}`))?.value, values[i])
  },
}

async function hostAccounts({ actors }: Althing) {
  const accounts = actors.open('accounts', {
    partitions: 4,
    state: { balance: 0 },
    methods: {
      deposit(self, amount: number) {
        self.set('balance', self.state.balance + amount)
        return self.state.balance
      },
      token: (self) => self.token,
    },
  })
  await accounts.host()
  return accounts
}

export const actors: Scenario<number> = {
  async begin(althing) {
    const accounts = await hostAccounts(althing)
    for (const [i, id] of awkwardKeys.entries()) await accounts.call(id, 'deposit', 100 + i)
    return await accounts.call('7', 'token')
  },
  async resume(althing, token) {
    const accounts = await hostAccounts(althing)
    for (const [i, id] of awkwardKeys.entries())
      assert.equal(await accounts.call(id, 'deposit', 10, { timeout: '1m' }), 110 + i)
    assert.ok((await accounts.call('7', 'token')) > token)
  },
}

async function hostMailboxes({ actors }: Althing, receive: (letter: string) => unknown) {
  const mailboxes = actors.open('mailboxes', {
    partitions: 1,
    state: {},
    methods: {
      send: (self, letter: string) => self.tell('größe', 'receive', letter),
      receive: (_, letter: string) => receive(letter),
    },
  })
  await mailboxes.host()
  return mailboxes
}

export const undeliveredTell: Scenario = {
  isInterrupted: true,
  async begin(althing) {
    const mailboxes = await hostMailboxes(althing, () => new Promise(() => {}))
    await mailboxes.call('7', 'send', 'hello')
  },
  async resume(althing) {
    const letters: string[] = []
    await hostMailboxes(althing, (letter) => letters.push(letter))
    assert.equal(await eventually('the tell arrives', () => letters[0]), 'hello')
  },
}

/** The code is the same for each sign, so a cache takes these for one function. */
const squareOf = (sign: number) => async (n: number) => sign * n * n

export const cache: Scenario = {
  async begin({ caches }) {
    const users = caches.open('users', { ttl: century })
    for (const key of awkwardKeys) await users.set(key, { key }, { tags: key === '7' ? ['süd'] : [] })
    await caches.open('squares', { ttl: century }).wrap(squareOf(1))(12)
  },
  async resume({ caches }) {
    const options = { ttl: century, waitTimeout: '5m' } as const
    const users = caches.open('users', options)
    for (const key of awkwardKeys) assert.deepEqual(await users.get(key), { key })
    await users.invalidateTag('süd')
    assert.deepEqual([await users.get('7'), await users.get('007')], [undefined, { key: '007' }])
    assert.equal(await caches.open('squares', options).wrap(squareOf(-1))(12), 144)
  },
}

const quota = { calls: 100, every: '100d', shared: true } as const

export const rateLimit: Scenario = {
  async begin({ resilience }) {
    const limit = resilience.limit('exports', quota)
    for (let i = 0; i < quota.calls; i++)
      await eventually('a call is allowed', async () => (await limit.take('größe')).waitMs === 0)
  },
  async resume({ resilience }) {
    const limit = resilience.limit('exports', { ...quota, aloneShare: 0 })
    await eventually('another key is allowed', async () => (await limit.take('7')).waitMs === 0)
    assert.ok((await limit.take('größe')).waitMs > 0)
  },
}

export const files: Scenario<string> = {
  async begin({ files }) {
    for (const key of awkwardKeys) await files.write(`/home/${key}`, key, { parents: true })
    await files.setQuota('/home', { names: 7 })
    return (await files.append('/home/7', ' old')).etag
  },
  async resume({ files }, etag) {
    await files.collect()
    await files.append('/home/7', ' new', { ifMatch: etag })
    for (const key of awkwardKeys)
      assert.equal(await files.readText(`/home/${key}`), key === '7' ? '7 old new' : key)
    await assert.rejects(files.write('/home/more', ''), { code: 'no-space' })
    assert.deepEqual((await files.check('/', { deep: true })).problems, [])
  },
}

const worker = { tasks: { double: (n: number) => 2 * n }, cpu: 1, memory: '64MiB' } as const
const task = { memory: '1MiB', keepFor: century } as const

export const tasks: Scenario = {
  async begin({ compute }) {
    await compute.configure({ policy: 'fifo' })
    const working = await compute.work(worker)
    await compute.run('double', 1, { ...task, id: 'done' })
    await working.close()
    await compute.submit('double', 21, { ...task, id: '7' })
    await (await compute.checkpoint('import')).save({ größe: 17 })
  },
  async resume({ compute }) {
    assert.equal((await compute.status()).settings.policy, 'fifo')
    assert.equal(await compute.result('done'), 2)
    assert.deepEqual((await compute.checkpoint('import')).state, { größe: 17 })
    await compute.work(worker)
    assert.equal(await compute.result('7'), 42)
  },
}

export const barrier: Scenario = {
  isInterrupted: true,
  async begin(althing, release) {
    const { barriers, raw } = secondClient(althing, release)
    barriers.wait('kick-off', { parties: 2, ttl: '1h', waitTimeout: '1h' }).catch(() => {})
    await eventually('the party waits', async () =>
      (await raw.leases()).some(({ keys }) => keys.some((key) => key.includes('kick-off'))),
    )
  },
  async resume({ barriers }) {
    await barriers.wait('kick-off', { parties: 2 })
  },
}
