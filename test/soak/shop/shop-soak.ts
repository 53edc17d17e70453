// Every block at once: three nodes, a gateway and three instances of a shop, of which one after the other is killed.
// The first node, the first instance and the gateway are never killed, so that a leak has the whole run to show.
import { pathToFileURL } from 'node:url'
import { open } from 'althing'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { built, Child } from '../../processes/support/child.ts'
import { eventually, pause } from '../../processes/support/eventually.ts'
import { NodeCluster, world } from '../../processes/support/node-cluster.ts'
import { flatGrowthMax, median } from '../memory.ts'
import { nodeArguments } from '../node-arguments.ts'
import { chores } from './chores.ts'
import { Customers } from './customers.ts'

export interface ShopSoakOptions {
  /** It runs at least until each fault has happened and each chore has succeeded. */
  readonly minutes: number
  readonly calmMs: number
  readonly report?: (line: string) => void
}

export interface ShopReport {
  /** Orders, chat messages, faults, and chores that were done or failed. */
  readonly counts: Readonly<Record<string, number>>
  /** Of each process that was never killed: the median in each fifth of the run. */
  readonly memory: Readonly<Record<string, { readonly liveMiB: number[]; readonly residentMiB: number[] }>>
  readonly problems: readonly string[]
}

/** Before this, history, results and traces are still filling the room that they may have. */
const judgedFromMinutes = 45
const probe = pathToFileURL(built('test/soak/shop/heap-probe.js'))
const probed = {
  env: { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --expose-gc --import ${probe.href}` },
}

export async function shopSoak(options: ShopSoakOptions): Promise<ShopReport> {
  const cluster = await NodeCluster.create(3)
  for (const member of cluster.members) {
    member.args = nodeArguments
    member.start(member.id === 1 ? probed : {})
  }
  await cluster.ready()
  options.report?.(`store ${cluster.url}, console ${cluster.member(1).consoleUrl}`)
  return await new ShopSoak(cluster, options).run()
}

class ShopSoak {
  readonly #cluster: NodeCluster
  readonly #options: ShopSoakOptions
  /** Every instance so far, and those that take turns at dying. */
  readonly #instances: Child[] = []
  readonly #mortal: Child[] = []
  readonly #faults: string[] = []

  constructor(cluster: NodeCluster, options: ShopSoakOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  async run(): Promise<ShopReport> {
    const { url } = this.#cluster
    const instance = await this.#startInstance(probed)
    this.#mortal.push(await this.#startInstance(), await this.#startInstance())
    const address = `127.0.0.1:${(await reservePorts(1))[0]}`
    const gateway = Child.command(['gateway', '--url', url, '--service', 'shop', '--listen', address], probed)
    await gateway.event({ event: 'listening' })

    await using althing = await open(url, { world })
    const customers = new Customers(althing, address)
    const closing = new AbortController()
    await Promise.all([customers.visit(closing.signal), this.#harm(customers).then(() => closing.abort())])

    const lasting = Object.entries({ node: this.#cluster.member(1).process, gateway, instance })
    const memory = lasting.map(([name, child]) => [name, memoryOf(child)] as const)
    const problems = [...customers.problems, ...(await this.#crashes())]
    for (const [name, { liveMiB }] of this.#options.minutes < judgedFromMinutes ? [] : memory)
      if (!(Number(liveMiB[4]) <= Number(liveMiB[2]) * flatGrowthMax)) problems.push(`the ${name} grows`)
    return {
      counts: { ...customers.counts, ...this.#counts() },
      memory: Object.fromEntries(memory),
      problems,
    }
  }

  async #harm(customers: Customers): Promise<void> {
    const { minutes, calmMs, report } = this.#options
    const faults = [() => this.#killInstance(), () => this.#harmLeader(), () => this.#killMajority()]
    const endMs = performance.now() + minutes * 60_000
    do {
      for (const fault of faults) {
        await pause(calmMs)
        this.#faults.push(await fault())
        await this.#cluster.ready()
        const problems = [...customers.problems, ...(await this.#crashes())]
        report?.(
          `${this.#faults.at(-1)}; ${customers.counts.orders} orders; ${problems.at(-1) ?? 'no problem'}`,
        )
      }
    } while (performance.now() < endMs)
    for (const name of Object.keys(chores)) await eventually(`${name} succeeds`, () => name in this.#counts())
  }

  /** Tries again like a supervisor: an instance ends if the store is away while it starts. */
  #startInstance(options = {}): Promise<Child> {
    return eventually('an instance starts', async () => {
      const child = Child.script(built('test/soak/shop/instance.js'), [this.#cluster.url], options)
      // The end of this child is no reason to give up.
      await child.event({ event: 'open' }).catch((cause: unknown) => {
        throw child.isRunning ? cause : new Error('it ended while it started', { cause })
      })
      this.#instances.push(child)
      return child
    })
  }

  async #killInstance(): Promise<string> {
    await this.#mortal.shift()?.kill()
    this.#mortal.push(await this.#startInstance())
    return 'instance killed'
  }

  async #harmLeader(): Promise<string> {
    const leader = await this.#cluster.leader()
    if (leader.id === 1) leader.pause()
    else await leader.kill()
    await this.#cluster.leader()
    if (leader.id === 1) leader.resume()
    else leader.start()
    return leader.id === 1 ? 'leader frozen' : 'leader killed'
  }

  async #killMajority(): Promise<string> {
    const two = this.#cluster.members.slice(1)
    await Promise.all(two.map((member) => member.kill()))
    for (const member of two) member.start()
    return 'two nodes killed'
  }

  async #crashes(): Promise<string[]> {
    const crashes = []
    for (const child of this.#instances)
      if (!child.isRunning && (await child.ended).signal !== 'SIGKILL')
        crashes.push(`an instance ended by itself: ${child.errors.slice(-2_000)}`)
    return crashes
  }

  #counts(): Record<string, number> {
    const said = this.#instances.flatMap(({ events }) => events.flatMap(({ what }) => (what as string) ?? []))
    const counts: Record<string, number> = {}
    for (const what of [...this.#faults, ...said.sort()]) counts[what] = (counts[what] ?? 0) + 1
    return counts
  }
}

function memoryOf({ events }: Child): ShopReport['memory'][string] {
  const samples = events.filter(({ event }) => event === 'memory')
  const byFifth = (field: string): number[] =>
    [0, 1, 2, 3, 4].map((fifth) => {
      const within = samples.filter((_, at) => Math.floor((5 * at) / samples.length) === fifth)
      return Math.round(Number(median(within.map((each) => Number(each[field])))) / 2 ** 20 / 0.1) / 10
    })
  return { liveMiB: byFifth('heapBytes'), residentMiB: byFifth('residentBytes') }
}
