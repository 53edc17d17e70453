// Orders are published and billed exactly once, while producers, consumers and nodes are killed, a node is cut off, and a disk fails to grow.
import { execFileSync } from 'node:child_process'
import { type Althing, open } from 'althing'
import { Child, fixture } from '../support/child.ts'
import { eventually, Hopeless, pause } from '../support/eventually.ts'
import { type ClusterMember, NodeCluster, world } from '../support/node-cluster.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { type Acknowledged, auditTopics } from './topic-audit.ts'

export interface TopicStormOptions {
  /** At least so many are acknowledged. */
  readonly messages: number
  /** Messages a second, of all producers together. */
  readonly rate: number
  report?(text: string): void
}

export interface TopicStormReport {
  readonly acknowledged: number
  /** Also those whose answer was lost. */
  readonly stored: number
  readonly faults: Readonly<Record<string, number>>
  readonly seconds: number
  readonly problems: readonly string[]
}

/** A program of the shop, over all its lives. */
class Party {
  readonly #lives: Child[] = []
  readonly #args: readonly string[]
  readonly #env: NodeCluster['env']

  constructor({ url, env }: Pick<NodeCluster, 'url' | 'env'>, roles: string, rate = 0) {
    this.#env = env
    this.#args = [url, roles, String(rate)]
    this.start()
  }

  get present(): Child {
    return this.#lives.at(-1) as Child
  }

  get acknowledged(): Acknowledged[] {
    return this.#lives.flatMap(({ pid: life, events }) =>
      events.filter((each) => 'to' in each).map((each) => ({ ...each, life }) as Acknowledged),
    )
  }

  /** Transactions that it knows to have committed. */
  get commits(): number {
    if (!this.present.isRunning) throw new Hopeless(`a program has ended by itself:\n${this.present.errors}`)
    return this.#lives.flatMap(({ events }) => events).filter((each) => 'billed' in each).length
  }

  start(): void {
    this.#lives.push(Child.script(fixture('topic-party'), this.#args, { env: this.#env }))
  }

  async restart(): Promise<void> {
    await this.present.kill()
    this.start()
  }
}

type Faults = Readonly<Record<string, () => Promise<unknown>>>

/** On three nodes. */
export async function topicStorm(options: TopicStormOptions): Promise<TopicStormReport> {
  const args = ['--snapshot-entries', '500']
  const cluster = await NodeCluster.start(3, { blocks: ['topics'], prefixes: ['billed/'] }, { args })
  const producers = [1, 2].map(() => new Party(cluster, 'producer', options.rate / 2))
  const consumers = [1, 2].map(() => new Party(cluster, 'consumer'))
  const althing = await cluster.open()
  const atLeader = (harm: (node: ClusterMember) => Promise<void>) => async () => {
    const orders = althing.topics.open('orders', { create: false })
    const { leader } = pick((await eventually('the leaders', () => orders.describe())).partitions)
    const node = cluster.members.find(({ address }) => address === leader) as ClusterMember
    await harm(node)
    if (!node.process.isRunning) node.start({ args })
    await cluster.ready()
  }
  const faults: Faults = {
    'consumer killed': () => pick(consumers).restart(),
    'producer killed': () => pick(producers).restart(),
    'node killed': atLeader((node) => node.kill()),
    'node cut off': atLeader(async (node) => {
      await node.cutOffFrom(cluster.members)
      await progress([...producers, ...consumers])
      await pause(1_500)
      await node.cutOffFrom([])
    }),
    'disk full': atLeader(async ({ process }) => {
      // To a write, a bound on the size of files is what a full disk is.
      execFileSync('prlimit', ['--pid', String(process.pid), '--fsize=1024:1024'])
      await process.ending()
    }),
  }
  try {
    return await storm(options, producers, consumers, faults, async () => althing)
  } finally {
    await althing.close()
    await cluster.stop()
  }
}

/** On `file:`: one process is all of it. */
export async function embeddedTopicStorm(options: TopicStormOptions): Promise<TopicStormReport> {
  const url = `file:${scratchFolder('topics')}`
  const party = new Party({ url, env: {} }, 'producer,consumer', options.rate)
  let althing: Althing | undefined
  try {
    return await storm(options, [party], [party], { 'process killed': () => party.restart() }, async () => {
      return (althing = await open(url))
    })
  } finally {
    await althing?.close()
  }
}

/** Each fault in turn, at least once, with a commit between two. */
async function storm(
  { messages, report }: TopicStormOptions,
  producers: readonly Party[],
  consumers: readonly Party[],
  faults: Faults,
  openStore: () => Promise<Althing>,
): Promise<TopicStormReport> {
  const startedMs = performance.now()
  const all = [...new Set([...producers, ...consumers])]
  const acknowledged = (): Acknowledged[] => producers.flatMap((each) => each.acknowledged)
  const count = (): number => acknowledged().reduce((sum, { from, to }) => sum + to - from, 0)
  const counts: Record<string, number> = {}
  do {
    for (const [name, fault] of Object.entries(faults)) {
      await progress(all)
      await pause(world.random.integer(0, 300))
      await fault()
      counts[name] = (counts[name] ?? 0) + 1
      report?.(`${name}; ${count()} messages so far`)
    }
  } while (count() < messages)
  for (const { present } of [...producers, pick(consumers)]) {
    present.say('finish')
    await present.event({ isFinished: true })
  }
  await Promise.all(all.map(({ present }) => present.kill()))
  const { stored, problems } = await auditTopics(await openStore(), acknowledged())
  const seconds = Math.round((performance.now() - startedMs) / 1_000)
  return { acknowledged: count(), stored, faults: counts, seconds, problems }
}

async function progress(parties: readonly Party[]): Promise<void> {
  const commits = (): number => parties.reduce((sum, each) => sum + each.commits, 0)
  const before = commits()
  await eventually('a transaction commits', () => commits() > before)
}

function pick<T>(items: readonly T[]): T {
  return items[world.random.integer(0, items.length - 1)] as T
}
