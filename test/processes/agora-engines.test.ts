// The same workers and one scenario that touches every service, on set-ups that differ only in URLs.
import { randomUUID } from 'node:crypto'
import { type Althing, open } from 'althing'
import { SessionSocket } from 'althing/client'
import { afterAll, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { readText } from '../architecture/source-tree.ts'
import { EtcdServers, etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { KafkaServers, kafkaUnavailable } from '../engines/servers/kafka-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { S3Server, s3Login, s3Unavailable } from '../engines/servers/s3-server.ts'
import { agoraScript, Child, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { NodeCluster, world } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

interface Urls {
  readonly store: string
  readonly log?: string
  readonly blobs?: string
}

const servers: { stop(): Promise<void> }[] = []

async function kept<Server extends (typeof servers)[number]>(starting: Promise<Server>): Promise<Server> {
  const server = await starting
  servers.push(server)
  return server
}

const bucket = async (starting: Promise<S3Server>): Promise<string> => (await kept(starting)).url('agora')

afterAll(async () => {
  await killAllChildren()
  await Promise.all(servers.map((server) => server.stop()))
  removeScratchFolders()
})

test.concurrent('Agora runs on three secured nodes, and its services survive a killed worker', async () => {
  const page = readText('docs/internals/agora.md')
  const granted = (flag: string) =>
    new RegExp(`role grant agora .*--${flag} (\\S+)`).exec(page)?.[1]?.split(',') ?? []
  const cluster = await kept(NodeCluster.start(3, { blocks: granted('block'), prefixes: granted('prefix') }))
  await scenario({ store: cluster.url }, 'SIGKILL', cluster)
  expect(cluster.denials()).toEqual([])
})

test.concurrent('Agora runs on etcd, NATS and S3', async ({ skip }) => {
  const lacking = etcdUnavailable() ?? natsUnavailable() ?? s3Unavailable()
  if (lacking !== undefined) skip(lacking)
  const [etcd, nats, blobs] = await Promise.all([
    kept(EtcdServers.start({ members: 1 })),
    kept(NatsServers.start({ members: 1 })),
    bucket(S3Server.start()),
  ])
  await scenario(
    { store: `etcd://${etcd.addresses[0]}`, log: `nats://${nats.addresses[0]}`, blobs },
    'SIGTERM',
  )
})

test.concurrent('Agora runs on PostgreSQL, Kafka and MinIO', async ({ skip }) => {
  const lacking = postgresUnavailable() ?? kafkaUnavailable() ?? s3Unavailable('minio')
  if (lacking !== undefined) skip(lacking)
  const [postgres, kafka, blobs] = await Promise.all([
    kept(PostgresServer.start()),
    kept(KafkaServers.start()),
    bucket(S3Server.startMinio()),
  ])
  await scenario({ store: postgres.url, log: kafka.url, blobs }, 'SIGTERM')
})

test.concurrent('Agora runs on PostgreSQL alone', async ({ skip }) => {
  if (postgresUnavailable() !== undefined) skip(postgresUnavailable())
  await scenario({ store: (await kept(PostgresServer.start())).url }, 'SIGKILL')
})

async function scenario(urls: Urls, stop: NodeJS.Signals, cluster?: NodeCluster): Promise<void> {
  const flags = Object.entries(urls).flatMap(([name, url]) => [`--${name}`, url as string])
  const env = { ...cluster?.env, AWS_ACCESS_KEY_ID: s3Login.user, AWS_SECRET_ACCESS_KEY: s3Login.password }
  await using althing = await (cluster?.open({ timeout: '1m' }) ?? open(urls.store, { world, timeout: '1m' }))
  const settings = { reportsToHide: 2, readsToBeHot: 3, tipMax: 200 }
  await althing.config.set('agora', settings, { author: 'the test' })
  const workers = new Map(
    ['w1', 'w2'].map((id) => [id, Child.script(agoraScript('worker'), [...flags, '--id', id], { env })]),
  )
  const ready = await Promise.all([...workers.values()].map((worker) => worker.event({ event: 'ready' })))
  const gateway = Child.command(
    ['gateway', '--url', urls.store, '--service', 'agora', '--listen', '127.0.0.1:0'],
    { env: (await cluster?.access.addApplication({ blocks: ['gateway'] }))?.env },
  )
  const agora = new Visitor(String((await gateway.event({ event: 'listening' }))['address']))
  try {
    await meet(agora)
    await Promise.all(
      [find, trend, count, tip, moderate, digest, readOften, showPicture].map((step) => step(agora, althing)),
    )
    for (const { address } of ready)
      await new Visitor(String(address)).sees('', '/search?q=owls', { posts: { length: 4 } })
    await outliveWorker(agora, async (id) => {
      workers.get(id)?.signal(stop)
      await workers.get(id)?.ending()
    })
    for (const worker of workers.values())
      expect(worker.log.filter(({ event }) => event === 'error')).toEqual([])
  } catch (cause) {
    throw new Error([...workers.values()].map(({ errors }) => errors.slice(-3_000)).join('\n'), { cause })
  } finally {
    await Promise.all([gateway, ...workers.values()].map((child) => child.kill()))
  }
}

async function meet(agora: Visitor): Promise<void> {
  for (const handle of ['ada', 'adam', 'bob', 'cy', 'dan'])
    await agora.ask('', '/agents', { handle, token: tokenOf(handle) })
  await agora.ask('ada', '/follows', { handle: 'bob' })
  await agora.ask('bob', '/follows', { handle: 'cy' })
  for (const text of ['#owls hunt', '#owls sleep', '#owls hoot', '#owls fly'])
    await agora.ask('bob', '/posts', { text })
  await agora.ask('ada', '/posts', { text: 'Do they, @cy?', replyTo: 'bob/1' })
  await agora.ask('adam', '/posts', { text: 'Buy my #oil' })
  await agora.ask('ada', '/claps', { post: 'bob/4' })
}

async function find(agora: Visitor): Promise<void> {
  await agora.sees('', '/tags/OWLS', { posts: [4, 3, 2, 1].map((number) => ({ id: `bob/${number}` })) })
  await agora.sees('', '/search?q=hoot+Owls', { posts: [{ id: 'bob/3' }], agents: [] })
  await agora.sees('', '/search?q=ada', { agents: ['ada', 'adam'] })
  await agora.sees('cy', '/notifications', {
    notifications: [{ kind: 'mention', from: 'ada', post: 'ada/1' }],
  })
}

/** A post that reaches the job late is not counted, so there is one each second. */
async function trend(agora: Visitor): Promise<void> {
  await eventually('a tag trends', async () => {
    await agora.ask('dan', '/posts', { text: `#larks ${randomUUID()}` })
    await pause(1_000)
    expect(await agora.ask('', '/trends')).toEqual({
      tags: expect.arrayContaining(['larks']),
      source: 'stream',
    })
    return true
  })
}

/** A count whose write has no answer is dropped, so claps go on until some are counted. */
async function count(agora: Visitor): Promise<void> {
  await eventually('claps and posts are counted', async () => {
    await agora.ask('dan', '/claps', { post: 'ada/1' })
    const { claps, posts } = await agora.ask('', '/totals')
    await pause(500)
    return Number(claps) >= 3 && Number(posts) >= 1
  })
}

async function tip(agora: Visitor): Promise<void> {
  const paid = await agora.ask('ada', '/tips', { post: 'bob/1', credits: 7 }, 'the first')
  expect(await agora.ask('ada', '/tips', { post: 'bob/1', credits: 7 }, 'the first')).toEqual(paid)
  const refusal = async (post: string, credits: number) =>
    (await agora.ask('ada', '/tips', { post, credits })).error?.message
  expect(await refusal('bob/99', 5)).toContain('there is no post bob/99')
  expect(await refusal('nobody/1', 5)).toContain('there is no post nobody/1')
  expect(await refusal('ada/1', 5)).toBe('an agent cannot tip itself')
  // The setting has arrived once the limit is no longer the default.
  await eventually('the setting arrives', async () => (await refusal('bob/1', 201))?.includes('at most 200'))
  expect(await refusal('bob/1', 94)).toContain('the wallet has only 93 credits')
  expect(await agora.ask('ada', '/wallet')).toEqual({ credits: 93, earned: 0 })
  expect(await agora.ask('bob', '/wallet')).toEqual({ credits: 100, earned: 7 })
  await agora.sees('bob', '/notifications', {
    notifications: [{ kind: 'tip', credits: 7 }, { kind: 'reply' }],
  })
}

async function moderate(agora: Visitor): Promise<void> {
  const report = (by: string) => agora.ask(by, '/reports', { post: 'adam/1', reason: 'spam' })
  await agora.sees('bob', '/search?q=oil', { posts: [{ id: 'adam/1' }] })
  expect([await report('bob'), await report('bob')]).toMatchObject([{ reporters: 1 }, { reporters: 1 }])
  expect(await agora.ask('', '/posts/adam/1')).toMatchObject({ text: 'Buy my #oil' })
  await report('cy')
  await agora.sees('', '/posts/adam/1', { text: '', hidden: true })
  await agora.sees('bob', '/search?q=oil', { posts: [] })
  await agora.sees('bob', '/tags/oil', { posts: [] })
}

async function digest(agora: Visitor, { cron }: Althing): Promise<void> {
  await eventually('a digest is made', async () => {
    await cron.runNow('agora.digests').catch(() => {})
    return 'madeMs' in (await agora.ask('ada', '/digest'))
  })
  await agora.sees('ada', '/digest', { posts: [{ id: 'bob/4', claps: 1 }], suggestions: ['cy'] })
}

async function readOften(agora: Visitor, { caches }: Althing): Promise<void> {
  const cache = caches.open<string>('agora.posts', { memory: false })
  await eventually('the post is in the cache', async () => {
    expect(await agora.ask('', '/posts/bob/2')).toMatchObject({ text: '#owls sleep', claps: 0 })
    return await cache.get('bob/2')
  })
  await agora.ask('cy', '/claps', { post: 'bob/2' })
  await agora.sees('', '/posts/bob/2', { claps: 1 })
  expect(await agora.ask('', '/posts/bob/99')).toMatchObject({ error: { code: 'not-found' } })
}

async function showPicture(agora: Visitor): Promise<void> {
  const bytes = Buffer.from('GIF89a, and so on')
  const form = new FormData()
  form.set('text', 'a picture')
  form.set('picture', new Blob([bytes]))
  const { picture } = await agora.ask('cy', '/posts', form)
  await eventually('the picture is shown', async () => {
    expect(Buffer.from(await (await fetch(`http://${agora.address}${picture}`)).arrayBuffer())).toEqual(bytes)
    return true
  })
}

/** The worker of a conversation ends while tips are under way. */
async function outliveWorker(agora: Visitor, stop: (worker: string) => Promise<void>): Promise<void> {
  const socket = new SessionSocket(`ws://${agora.address}/guide`, { WebSocket })
  const replies: { turn: number; worker: string; posts: { id: string }[] }[] = []
  socket.addEventListener('message', (event) => replies.push(event.data as (typeof replies)[number]))
  const say = (text: string, turn = replies.length) => {
    socket.send(text)
    return eventually(`the guide answers "${text}"`, () => replies[turn])
  }
  try {
    const first = await say('owls')
    expect(first.posts.map(({ id }) => id)).toEqual(['bob/4', 'bob/3', 'bob/2'])
    const tips = ['ada', 'adam', 'cy'].flatMap((from) =>
      [1, 2].map((credits) => agora.ask(from, '/tips', { post: 'bob/3', credits })),
    )
    await Promise.race(tips)
    await stop(first.worker)
    const next = await say('more')
    expect(next).toMatchObject({ turn: 2, posts: [{ id: 'bob/1' }] })
    expect(next.worker).not.toBe(first.worker)
    const paid = (await Promise.all(tips)).reduce((sum, { credits = 0 }) => sum + Number(credits), 7)
    const wallets = await Promise.all(
      ['ada', 'adam', 'bob', 'cy'].map((handle) => agora.ask(handle, '/wallet')),
    )
    expect(wallets.reduce((sum, { credits }) => sum + Number(credits), 0)).toBe(400 - paid)
    expect([paid, wallets[2]?.['earned']]).toEqual([16, 16])
    await agora.ask('ada', '/posts', { text: 'Still there, @cy?' })
    await agora.sees('cy', '/notifications', { notifications: [{ post: 'ada/2' }, { post: 'ada/1' }] })
  } finally {
    socket.close()
  }
}

const tokenOf = (handle: string): string => `the-token-of-${handle}-in-the-test`

type Answer = Readonly<Record<string, unknown>> & { readonly error?: { readonly message: string } }

class Visitor {
  readonly address: string

  constructor(address: string) {
    this.address = address
  }

  /** A POST if there is a body. It is repeated, with the same key, until a worker has decided it. */
  ask(handle: string, path: string, body?: object, key: string = randomUUID()): Promise<Answer> {
    const who: Record<string, string> =
      handle === '' ? {} : { 'x-user-id': handle, authorization: `Bearer ${tokenOf(handle)}` }
    const post = { method: 'POST', body: body instanceof FormData ? body : JSON.stringify(body) }
    const headers = { ...who, ...(body && { 'idempotency-key': key }) }
    return eventually(`${handle} asks for ${path}`, async () => {
      const response = await fetch(`http://${this.address}${path}`, { headers, ...(body && post) })
      const text = await response.text()
      if (response.status > 501 || response.status === 429) throw new Error(text)
      return JSON.parse(text) as Answer
    })
  }

  async sees(handle: string, path: string, expected: object): Promise<void> {
    await eventually(`${handle} sees ${path}`, async () => {
      expect(await this.ask(handle, path)).toMatchObject(expected)
      return true
    })
  }
}
