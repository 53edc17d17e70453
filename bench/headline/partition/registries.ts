import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { reservePorts } from '../../../test/engines/servers/reserve-ports.ts'
import { eventually, ServerProcess, temporaryFolder } from '../../../test/engines/servers/server-process.ts'
import { Link } from './link.ts'
import { httpClient, type RegistryClient } from './registry-client.ts'

/** A registry of services in several processes, with a network between them that can be cut. */
export interface Registry {
  readonly name: string
  readonly client: RegistryClient
  /** Where each process serves HTTP. */
  readonly addresses: readonly string[]
  /** Cuts one process off from the others; resolves to its index. */
  cut(): Promise<number>
  heal(): void
  close(): Promise<void>
}

interface Links {
  /** From each process (first) to each other (second). */
  readonly between: ReadonlyMap<string, Link>
  /** Cuts all of one process. */
  cut(index: number): void
  heal(): void
  close(): void
}

async function linksBetween(ports: readonly number[]): Promise<Links> {
  const pairs = ports.flatMap((_, from) =>
    ports.flatMap((port, to) => (from === to ? [] : [{ from, to, port }])),
  )
  const own = await reservePorts(pairs.length)
  const between = new Map<string, Link>()
  for (const [item, { from, to, port }] of pairs.entries())
    between.set(`${from}-${to}`, await Link.open(port, own[item] as number))
  return {
    between,
    cut: (index) => {
      for (const [name, link] of between) if (name.split('-').includes(String(index))) link.cut()
    },
    heal: () => {
      for (const link of between.values()) link.heal()
    },
    close: () => {
      for (const link of between.values()) link.close()
    },
  }
}

async function started(processes: readonly ServerProcess[], addresses: readonly string[]): Promise<void> {
  for (const each of processes) each.start()
  for (const [index, address] of addresses.entries())
    await eventually(`${address} serves`, 60_000, async () => {
      const reply = await fetch(`http://${address}/api/v1/services?consistency=linearizable`)
      if (!reply.ok || reply.headers.has('x-althing-stale-ms')) throw new Error(processes[index]?.log)
    })
}

/** Three nodes as they come; the one that leads is cut off. */
export async function openOurs(): Promise<Registry> {
  const size = 3
  const folder = temporaryFolder('partition')
  const ports = await reservePorts(2 * size)
  const links = await linksBetween(ports.slice(0, size))
  const addresses = ports.slice(size).map((port) => `127.0.0.1:${port}`)
  const command = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))
  const redirect = new URL('./through-links.js', import.meta.url).href
  const members = addresses.map((_, item) => `${item + 1}=127.0.0.1:${ports[item]}`).join(',')
  const nodes = addresses.map((http, from) => {
    const data = path.join(folder.path, String(from))
    const args = [
      '--id',
      String(from + 1),
      '--members',
      members,
      '--data',
      data,
      '--http',
      http,
      '--http-insecure',
    ]
    const own = addresses.flatMap((_, to) => {
      const link = links.between.get(`${from}-${to}`)
      return link === undefined ? [] : [[ports[to], link.port]]
    })
    const env = { ...process.env, LINKS: JSON.stringify(own) }
    return new ServerProcess(process.execPath, ['--import', redirect, command, 'node', ...args], { env })
  })
  await started(nodes, addresses)
  return {
    name: 'Althing',
    client: httpClient,
    addresses,
    cut: async () => {
      const leader = await eventually('a node leads', 10_000, () => leaderOf(addresses))
      links.cut(leader)
      return leader
    },
    heal: () => links.heal(),
    close: async () => {
      await Promise.all(nodes.map((node) => node.kill()))
      links.close()
      folder.remove()
    },
  }
}

async function leaderOf(addresses: readonly string[]): Promise<number> {
  for (const [index, address] of addresses.entries()) {
    const reply = await fetch(`http://${address}/api/v1/status`)
    const { role } = (await reply.json()) as { readonly role?: string }
    if (role === 'leader') return index
  }
  throw new Error('no node leads')
}

/** Two copies, each of which goes on alone. */
export async function openPlain(): Promise<Registry> {
  const ports = await reservePorts(2)
  const links = await linksBetween(ports)
  const addresses = ports.map((port) => `127.0.0.1:${port}`)
  const program = fileURLToPath(new URL('./plain-registry.js', import.meta.url))
  const copies = ports.map((port, from) => {
    const other = links.between.get(`${from}-${1 - from}`)?.port
    return new ServerProcess(process.execPath, [program, String(port), String(other)])
  })
  await started(copies, addresses)
  return {
    name: 'two asynchronous replicas',
    client: httpClient,
    addresses,
    cut: async () => {
      links.cut(1)
      return 1
    },
    heal: () => links.heal(),
    close: async () => {
      await Promise.all(copies.map((copy) => copy.kill()))
      links.close()
    },
  }
}
