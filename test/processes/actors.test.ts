// Actors under load, while the processes that host them are killed, paused and closed; and their data in another cluster.
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import { afterAll, beforeAll, expect, onTestFailed, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { effort } from '../levels/level.ts'
import { openAccounts } from './support/accounts.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, patienceMs, pause } from './support/eventually.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

type Accounts = ReturnType<typeof openAccounts>

const ids = Array.from({ length: effort(24, 48) }, (_, i) => `account${i}`)
const patiently = { timeout: 55_000 }
/** Without a rest, the payers take all the processor time that they can get. */
const restMs = effort(300, 0)
let cluster: NodeCluster
let althing: Althing
let accounts: Accounts

beforeAll(async () => {
  cluster = await NodeCluster.start(3, { blocks: ['actors'] })
  althing = await cluster.open({ timeout })
  accounts = openAccounts(althing)
})

afterAll(async () => {
  await althing?.close()
  await killAllChildren()
  removeScratchFolders()
})

async function startHost(...ttl: readonly string[]): Promise<Child> {
  const host = Child.script(fixture('actor-host'), [cluster.url, ...ttl], { env: cluster.env })
  await host.event({ event: 'ready' })
  return host
}

/** The only one who pays from its account, so it knows what each answer must be. */
class Payer {
  paid = 0
  /** Of the host that answered last. */
  pid = 0
  readonly wrong: string[] = []
  readonly done: Promise<void>
  #token = 0

  constructor(id: string, to: string, isOver: () => boolean) {
    this.done = this.#pay(id, to, isOver).catch((error: unknown) => void this.wrong.push(String(error)))
  }

  async #pay(id: string, to: string, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      this.#note(await accounts.call(id, 'pay', to, patiently), ++this.paid)
      this.#note(await accounts.call(id, 'read', undefined, patiently), this.paid)
      if (restMs > 0) await pause(restMs)
    }
  }

  #note({ paid, token, pid }: { paid: number; token: number; pid: number }, expected: number): void {
    if (paid !== expected) this.wrong.push(`${paid} payments after ${expected}`)
    if (pid === this.pid ? token < this.#token : token <= this.#token)
      this.wrong.push(`token ${token} of ${pid} after ${this.#token} of ${this.pid}`)
    this.#token = token
    this.pid = pid
  }
}

const readAll = (from: Accounts) => Promise.all(ids.map((id) => from.call(id, 'read', undefined, patiently)))

test('the actors of a killed host move without waiting for its ttl', async () => {
  const host = await startHost('1h')
  // A host that loses its lease on a busy machine also loses its monitor.
  await using own = await accounts.host({ ttl: '1h' })
  onTestFailed(() => console.error(host.errors))
  await eventually(
    'both host actors',
    async () => new Set((await readAll(accounts)).map(({ pid }) => pid)).size === 2,
  )
  const share = own.partitions
  await host.kill()
  expect(new Set((await readAll(accounts)).map(({ pid }) => pid))).toEqual(new Set([process.pid]))
  expect(own.partitions).toBeGreaterThan(share)
})

test('a host that was killed alone is replaced without waiting for its ttl', async () => {
  const host = await startHost('1h')
  await readAll(accounts)
  await host.kill()
  await using _ = await accounts.host({ ttl: '1h' })
  expect(new Set((await readAll(accounts)).map(({ pid }) => pid))).toEqual(new Set([process.pid]))
})

test('every call and tell has its effect once, while hosts are killed, paused beyond their ttl and closed', async () => {
  const [first, second] = await Promise.all([startHost(), startHost()])
  let isOver = false
  const payers = ids.map((id, i) => new Payer(id, ids[(i + 1) % ids.length] as string, () => isOver))
  const servedBy = async (...hosts: readonly Child[]): Promise<void> => {
    const from = payers.map(({ paid }) => paid)
    const wanted = hosts.map(({ pid }) => pid).toSorted()
    await eventually(`${wanted} serve all accounts`, () => {
      if (payers.some(({ wrong }) => wrong.length > 0)) return true
      const serving = [...new Set(payers.map(({ pid }) => pid))].toSorted()
      return (
        String(serving) === String(wanted) && payers.every(({ paid }, i) => paid > (from[i] as number) + 5)
      )
    })
    expect(payers.flatMap(({ wrong }) => wrong)).toEqual([])
  }
  let third: Child
  try {
    await servedBy(first, second)
    first.signal('SIGSTOP')
    await servedBy(second)
    // It wakes up with old state in its memory, and with calls in its sockets that the other has answered.
    first.signal('SIGCONT')
    await servedBy(first, second)
    third = await startHost()
    await Promise.all([second.kill(), cluster.leader().then((leader) => leader.kill())])
    await servedBy(first, third)
    first.say('close')
    expect(await first.ending()).toMatchObject({ code: 0 })
    await servedBy(third)
  } finally {
    isOver = true
  }
  await Promise.all(payers.map(({ done }) => done))
  await third.kill()
  await using _host = await accounts.host()
  const expected = payers.map(({ paid }, i) => ({ paid, received: payers.at(i - 1)?.paid }))
  await expect.poll(() => readAll(accounts), { timeout: patienceMs }).toMatchObject(expected)
  expect(payers.flatMap(({ wrong }) => wrong)).toEqual([])
  const booked = () => Promise.all(ids.map((id) => accounts.call(id, 'booked', undefined, patiently)))
  await expect.poll(booked, { timeout: patienceMs }).toEqual(payers.map(({ paid }) => Math.floor(paid / 10)))
})

test('a restored backup and a migrated store have the state, and carry out the tells that were owed', {
  tags: 'long',
}, async () => {
  const source = await NodeCluster.startInsecure(1)
  const folder = scratchFolder('actors')
  await using old = await open(source.url, { timeout })
  const letters = (on: Althing, receive: () => unknown) =>
    on.actors.open('letters', {
      state: { sent: 0, received: 0 },
      partitions: 4,
      methods: {
        send: (self, to: string) => {
          self.set('sent', self.state.sent + 1)
          self.tell(to, 'receive')
          self.list('sent').push(to)
          self.timers.set('receive', { after: '1d' })
          return self.state.sent
        },
        receive: async (self) => {
          await receive()
          self.set('received', self.state.received + 1)
        },
        sent: (self) => self.list('sent').slice(),
        read: ({ state, token }) => ({ ...state, token }),
      },
    })
  let deliver = (): void => {}
  const delivery = new Promise<void>((resolve) => (deliver = resolve))
  const before = letters(old, () => delivery)
  await before.host({ ttl: '2s' })
  await before.call('ada', 'send', 'bob', patiently)
  const { token } = await before.call('ada', 'read', undefined, patiently)

  const ports = await reservePorts(2)
  const run = async (...args: string[]): Promise<Record<string, unknown>> => {
    const child = Child.command([...args, '--json'], { cwd: folder, env: { ALTHING_URL: source.url } })
    expect((await child.ending()).code, child.errors).toBe(0)
    return JSON.parse(child.lines.at(-1) ?? '') as Record<string, unknown>
  }
  await run('backup', 'all.backup')
  await run('migrate', source.url, 'file:migrated', '--cut-over', '--without-seal')
  deliver()
  const { clusterId } = await run(
    'restore',
    'all.backup',
    '--data',
    'new',
    '--members',
    `1=127.0.0.1:${ports[0]}`,
  )
  const restored = await NodeCluster.create(1, {
    cluster: String(clusterId),
    folder: join(folder, 'new'),
    ports,
  })
  await old.close()
  restored.member(1).start()
  await restored.ready()

  for (const url of [restored.url, `file:${join(folder, 'migrated')}`]) {
    await using moved = await open(url, { timeout })
    const after = letters(moved, () => {})
    await after.host()
    const read = (id: string) => after.call(id, 'read', undefined, patiently)
    await expect.poll(() => read('bob'), { timeout: patienceMs }).toMatchObject({ received: 1 })
    expect(await after.call('ada', 'sent', undefined, patiently)).toEqual(['bob'])
    await after.skipTime('ada', '1d')
    expect(await read('ada')).toMatchObject({ sent: 1, received: 1 })
    expect((await read('ada')).token).toBeGreaterThan(token)
  }
})
