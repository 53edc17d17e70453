import { spawnSync } from 'node:child_process'
import { chmodSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { Host, isolation } from './host.ts'

/** Packets are dropped where they arrive, so that the sender's kernel reports nothing. */
const firewall = `nft 'add table ip faults
  add set ip faults forgotten { type ipv4_addr . inet_service . inet_service; }
  add chain ip faults lasting { type filter hook input priority 0; }
  add rule ip faults lasting ip saddr . tcp sport . tcp dport @forgotten drop
  add chain ip faults passing { type filter hook input priority 0; }'`

const shaping = (device: string, kbitPerSecond: number): string =>
  `tc qdisc replace dev ${device} root tbf rate ${kbitPerSecond}kbit burst 4k latency 500ms`

/** Why this machine cannot build a {@link PrivateNetwork}, or `undefined` if it can. */
export function namespacesUnavailable(): string | undefined {
  const trial = `ip link add name lan type bridge; ip link add name eth0 type veth
    ${firewall}; ${shaping('eth0', 1_000)}`
  const { status, stderr, error } = spawnSync('unshare', [...isolation, 'sh', '-ec', trial])
  if (status === 0) return undefined
  const reason = error?.message ?? String(stderr).split('\n')[0]
  return `network namespaces need Linux, root, iproute2 and nftables (${reason})`
}

interface Member {
  readonly host: Host
  readonly address: string
  /** Its device on the switch. */
  readonly port: string
}

/** Named hosts on a bridge with no route out. The bridge has its own namespace, so this machine's network is untouched. */
export class PrivateNetwork {
  readonly #folder: ReturnType<typeof temporaryFolder>
  readonly #switch: Host
  readonly #members = new Map<string, Member>()
  readonly #throttled = new Set<string>()
  #lastNumber = 0

  private constructor(folder: ReturnType<typeof temporaryFolder>, networkSwitch: Host) {
    this.#folder = folder
    this.#switch = networkSwitch
  }

  static async start(names: readonly string[]): Promise<PrivateNetwork> {
    const folder = temporaryFolder('hosts')
    chmodSync(folder.path, 0o755)
    writeFileSync(path.join(folder.path, 'resolv.conf'), 'nameserver 127.0.0.1\n')
    const network = new PrivateNetwork(folder, await Host.boot(folder.path))
    network.#switch.shell(`ip link add name lan type bridge; ip link set lan up
      ${firewall}; nft add rule ip faults lasting drop`)
    for (const name of names) await network.#add(name)
    return network
  }

  /** The working directory of every host. */
  get folder(): string {
    return this.#folder.path
  }

  get names(): string[] {
    return [...this.#members.keys()]
  }

  host(name: string): Host {
    return this.#member(name).host
  }

  /** Drops packets in one direction, until {@link heal}. */
  drop(from: readonly string[], to: readonly string[]): void {
    const sources = from.map((name) => this.#member(name).address).join()
    for (const name of to)
      this.host(name).shell(`nft 'add rule ip faults passing iifname eth0 ip saddr { ${sources} } drop'`)
  }

  /** Drops packets in both directions, until {@link heal}. */
  cut(side: readonly string[], other = this.names.filter((name) => !side.includes(name))): void {
    this.drop(side, other)
    this.drop(other, side)
  }

  /** Limits a host's bandwidth in each direction, until {@link heal}. */
  throttle(name: string, kbitPerSecond: number): void {
    this.host(name).shell(shaping('eth0', kbitPerSecond))
    this.#switch.shell(shaping(this.#member(name).port, kbitPerSecond))
    this.#throttled.add(name)
  }

  /** Silently drops a host's open TCP connections for good, like a NAT that loses its table. Returns their number. */
  forget(name: string): number {
    const { host, address } = this.#member(name)
    const sockets = [
      ...host.shell('ss -Htn state established').matchAll(/:(\d+) +\S*?(10\.[\d.]+)\]?:(\d+)/g),
    ]
    const add = (flows: string[]): string => `nft 'add element ip faults forgotten { ${flows.join()} }'`
    let count = 0
    for (const peer of this.#members.values()) {
      const shared = sockets.filter(([, , remote]) => remote === peer.address && remote !== address)
      if (shared.length === 0) continue
      host.shell(add(shared.map(([, own, , port]) => `${peer.address} . ${port} . ${own}`)))
      peer.host.shell(add(shared.map(([, own, , port]) => `${address} . ${own} . ${port}`)))
      count += shared.length
    }
    return count
  }

  /** Cuts a host's power. Its address becomes a black hole, and its name resolves to it until {@link replace}. */
  async powerOff(name: string): Promise<void> {
    const { host, address, port } = this.#member(name)
    // The switch answers ARP for it, as a cloud network does. Otherwise callers would soon get "no route to host".
    this.#switch.shell(`ip link delete ${port}; ip address add ${address}/16 dev lan`)
    this.#throttled.delete(name)
    await host.powerOff()
  }

  /** After {@link powerOff}: boots an idle host with the same name and files at a new address. */
  async replace(name: string): Promise<void> {
    await this.#add(name)
  }

  heal(): void {
    for (const [name, { host, port }] of this.#members) {
      host.shell('nft flush chain ip faults passing')
      if (!this.#throttled.delete(name)) continue
      host.shell('tc qdisc delete dev eth0 root')
      this.#switch.shell(`tc qdisc delete dev ${port} root`)
    }
  }

  async close(): Promise<void> {
    await Promise.all(
      [this.#switch, ...this.names.map((name) => this.host(name))].map((each) => each.powerOff()),
    )
    this.#folder.remove()
  }

  #member(name: string): Member {
    const member = this.#members.get(name)
    if (member === undefined) throw new Error(`there is no host ${name}`)
    return member
  }

  async #add(name: string): Promise<void> {
    const number = ++this.#lastNumber
    const [address, port] = [`10.99.${number >> 8}.${number & 255}`, `port${number}`]
    const host = await Host.boot(this.folder)
    this.#members.set(name, { host, address, port })
    const lines = [...this.#members].map(([each, member]) => `${member.address} ${each}\n`)
    writeFileSync(path.join(this.folder, 'hosts'), `127.0.0.1 localhost\n${lines.join('')}`)
    host.plugInto(this.#switch, port)
    this.#switch.shell(`ip link set ${port} master lan up`)
    host.shell(`hostname ${name}; mount --bind hosts /etc/hosts; mount --bind resolv.conf /etc/resolv.conf
      ip link set lo up; ip address add ${address}/16 dev eth0; ip link set eth0 up; ${firewall}`)
  }
}
