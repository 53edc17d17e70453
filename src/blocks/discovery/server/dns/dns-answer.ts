// Answers DNS queries for names below `althing.` from the service registry.
import { isIPv4, isIPv6 } from 'node:net'
import { ipv6Bytes, parseHostPort } from '../../../../core/contracts/address.ts'
import type { Random } from '../../../../core/contracts/world.ts'
import { isEligible, type ServiceInstance } from '../../discovery-types.ts'
import { bareAnswer, DnsAnswerWriter, type DnsRecord } from './dns-answer-writer.ts'
import { classes, flagBits, headerBytes, rcodes, recordTypes } from './dns-codes.ts'
import { type DnsName, fitsDns, hostNameOf, readDnsName } from './dns-name.ts'
import { type DnsQuery, readQuery } from './dns-query.ts'

/** The view of the service registry from which queries are answered. */
export interface DnsDirectory {
  readonly freshness: { readonly isKnown: boolean; readonly stale: boolean; readonly revision: number }
  /** A service's instances, ignoring case. Undefined if no such service is registered. */
  instancesIgnoringCase(service: string): readonly ServiceInstance[] | undefined
  /** Whether some service's name ends with a dot and this name, as `db.main` does for `main`. */
  hasNameBelow(name: string): boolean
}

export interface DnsAnswerOptions {
  readonly directory: DnsDirectory
  readonly random: Pick<Random, 'float'>
  /** The TTL of answers, in seconds. */
  readonly ttlS: number
  readonly over: 'udp' | 'tcp'
}

/** The largest UDP response without EDNS (RFC 1035). */
const maxPlainBytes = 512
/** The largest UDP response that avoids IP fragmentation (DNS flag day 2020). */
const maxEdnsBytes = 1_232
const maxTcpBytes = 65_535
/** One answer considers at most this many instances, chosen at random. */
const maxInstances = 1_000
/** The longest CNAME chain that one answer follows. */
const maxAliases = 8
/** A stale answer has a short TTL, so that resolvers ask again soon. */
const staleTtlS = 1
/** RFC 8914: the option Extended DNS Error (15), of two bytes, with "Stale Answer" (3). */
const staleOption = Uint8Array.of(0, 15, 0, 2, 0, 3)
const noOption = new Uint8Array()

type Data = DnsRecord['data']

interface Reply {
  readonly rcode: number
  /** The CNAME chain from the queried name. The other records belong to its last name. */
  readonly aliases?: readonly string[]
  readonly answers?: readonly Data[]
  readonly additionals?: readonly DnsRecord[]
  /** Adds the zone's SOA record, which says how long a negative answer may be cached. */
  readonly isNegative?: boolean
  /** True if this server is not authoritative for the query. */
  readonly isForeign?: boolean
}

const noRecords: Reply = { rcode: rcodes.ok, isNegative: true }
const nxDomain: Reply = { rcode: rcodes.nameError, isNegative: true }
/** The minimal answer to ANY (RFC 8482), which prevents amplification attacks. */
const minimalAnyReply: Reply = { rcode: rcodes.ok, answers: [{ type: 'HINFO', cpu: 'RFC8482' }] }

/** Answers one packet. Returns `undefined` if it has no header or is itself a response. Never throws. */
export function answerDns(packet: Uint8Array, options: DnsAnswerOptions): Uint8Array | undefined {
  const bytes = Buffer.from(packet.buffer, packet.byteOffset, packet.byteLength)
  if (bytes.length < headerBytes || (bytes.readUInt16BE(2) & flagBits.answer) !== 0) return undefined
  try {
    const query = readQuery(bytes)
    if (typeof query === 'number') return bareAnswer(bytes, query)
    return write(query, replyTo(query, options), options)
  } catch {
    return bareAnswer(bytes, rcodes.serverFailure)
  }
}

function replyTo({ question, edns }: DnsQuery, options: DnsAnswerOptions): Reply {
  if (edns !== undefined && edns.version > 0) return { rcode: rcodes.badVersion, isForeign: true }
  const isKnownClass = question.class === classes.IN || question.class === classes.ANY
  const isTransfer = question.type === recordTypes.AXFR || question.type === recordTypes.IXFR
  if (!isKnownClass || isTransfer) return { rcode: rcodes.refused, isForeign: true }
  return nameReply(question.labels, question.type, options, [])
}

/** Resolves one name. A `branch` exists only for the names below it. `chain` has the CNAMEs that led here. */
function nameReply(
  labels: readonly string[],
  type: number,
  options: DnsAnswerOptions,
  chain: readonly string[],
): Reply {
  const name = readDnsName(labels)
  if (name === undefined) return { rcode: rcodes.refused, isForeign: true }
  if (!options.directory.freshness.isKnown) return { rcode: rcodes.serverFailure }
  if (name.kind === 'nothing') return nxDomain
  if (name.kind === 'branch') return type === recordTypes.ANY ? minimalAnyReply : noRecords
  if (name.kind === 'apex') return apexReply(type, options)
  const found = findInstances(name, options.directory)
  if (found === undefined) return nxDomain
  const eligible = found.filter(isEligible)
  const names = [...chain, labels.join('.').toLowerCase()]
  const alias = name.isSrvName ? undefined : aliasOf(eligible, options, names)
  if (alias === undefined) return serviceReply(type, name.isSrvName, eligible, options)
  const isFollowed = type !== recordTypes.CNAME && type !== recordTypes.ANY && names.length < maxAliases
  const next = isFollowed ? nameReply(alias.split('.'), type, options, names) : undefined
  // Follow an alias for as long as it leads to a name in our zone (RFC 1034, section 4.3.2).
  if (next === undefined || next.isForeign === true) return { rcode: rcodes.ok, aliases: [alias] }
  return { ...next, aliases: [alias, ...(next.aliases ?? [])] }
}

function apexReply(type: number, options: DnsAnswerOptions): Reply {
  if (type === recordTypes.SOA) return { rcode: rcodes.ok, answers: [soa(options)] }
  if (type === recordTypes.NS) return { rcode: rcodes.ok, answers: [{ type: 'NS', target: 'ns.althing' }] }
  return type === recordTypes.ANY ? minimalAnyReply : noRecords
}

// Tries every way to split the labels into an id and a service, since both may contain dots. If only longer names
// exist, returns [] rather than `undefined`: resolvers apply NXDOMAIN to all names below it too (RFC 8020).
function findInstances(
  { labels, zone }: Extract<DnsName, { kind: 'service' }>,
  directory: DnsDirectory,
): readonly ServiceInstance[] | undefined {
  let isBranch = false
  for (let i = 0; i < labels.length; i++) {
    const instances = directory.instancesIgnoringCase(labels.slice(i).join('.'))
    if (instances === undefined) continue
    const inZone =
      zone === undefined ? instances : instances.filter((instance) => instance.zone.toLowerCase() === zone)
    const id = labels.slice(0, i).join('.').toLowerCase()
    const found = id === '' ? inZone : inZone.filter((instance) => hasIdOrAddress(instance, id))
    if (found.length > 0) return found
    isBranch ||= inZone.some((instance) => instance.id.toLowerCase().endsWith(`.${id}`))
  }
  return isBranch || directory.hasNameBelow(labels.join('.')) ? [] : undefined
}

function hasIdOrAddress(instance: ServiceInstance, id: string): boolean {
  return instance.id.toLowerCase() === id || endpointOf(instance)?.address?.hex === id
}

/** Picks a host name for a CNAME, only if no instance has an IP address: a CNAME must stand alone (RFC 1034, 3.6.2). */
function aliasOf(
  eligible: readonly ServiceInstance[],
  { random }: DnsAnswerOptions,
  names: readonly string[],
): string | undefined {
  if (eligible.some((instance) => endpointOf(instance)?.address !== undefined)) return undefined
  return drawByWeight(eligible, random)
    .map((instance) => hostOf(endpointOf(instance)))
    .find((host) => host !== undefined && !names.includes(host.toLowerCase()))
}

function serviceReply(
  type: number,
  isSrvName: boolean,
  eligible: readonly ServiceInstance[],
  options: DnsAnswerOptions,
): Reply {
  const endpoints = drawByWeight(eligible, options.random).flatMap((instance) => endpointOf(instance) ?? [])
  if (type === recordTypes.ANY) return minimalAnyReply
  if (type === recordTypes.SRV) return srvReply(endpoints, ttlOf(options))
  if (isSrvName || (type !== recordTypes.A && type !== recordTypes.AAAA)) return noRecords
  const wanted = type === recordTypes.A ? 'A' : 'AAAA'
  const answers = new Map<string, Data>()
  for (const { address } of endpoints) if (address?.type === wanted) answers.set(address.hex, address)
  return { rcode: rcodes.ok, answers: [...answers.values()], isNegative: answers.size === 0 }
}

/** SRV records with their targets' addresses. Instances may share one, but no record may repeat (RFC 2181, 5). */
function srvReply(endpoints: readonly Endpoint[], ttl: number): Reply {
  const answers = new Map<string, Data>()
  const additionals = new Map<string, DnsRecord>()
  for (const endpoint of endpoints) {
    const { instance, port, address } = endpoint
    const target = address === undefined ? hostOf(endpoint) : targetOf(instance, address.hex)
    if (target === undefined) continue
    const weight = Math.min(65_535, Math.max(1, Math.round(instance.weight)))
    answers.set(`${target} ${port} ${weight}`, { type: 'SRV', weight, port, target })
    if (address !== undefined) additionals.set(target, { name: target, ttl, data: address })
  }
  return {
    rcode: rcodes.ok,
    answers: [...answers.values()],
    additionals: [...additionals.values()],
    isNegative: answers.size === 0,
  }
}

/** An instance's SRV target. If its id does not fit in a DNS name, the hex digits of its address replace it. */
function targetOf({ id, service }: ServiceInstance, hex: string): string | undefined {
  return [id, hex].map((first) => `${first}.${service}.service.althing`).find(fitsDns)
}

interface Endpoint {
  readonly instance: ServiceInstance
  readonly host: string
  readonly port: number
  /** Undefined if the host is a name, or a link-local address such as `fe80::1%eth0`. */
  readonly address: { readonly type: 'A' | 'AAAA'; readonly hex: string } | undefined
}

/** Parses an instance's address. Returns `undefined` unless it is `host:port`, the only form that DNS can serve. */
function endpointOf(instance: ServiceInstance): Endpoint | undefined {
  const parts = parseHostPort(instance.address)
  return parts === undefined ? undefined : { instance, ...parts, address: addressOf(parts.host) }
}

function addressOf(host: string): Endpoint['address'] {
  if (isIPv4(host)) return { type: 'A', hex: Buffer.from(host.split('.').map(Number)).toString('hex') }
  const bytes = ipv6Bytes(host)
  return bytes && { type: 'AAAA', hex: bytes.toString('hex') }
}

/** The endpoint's host name, if it has one that is valid in DNS. */
function hostOf(endpoint: Endpoint | undefined): string | undefined {
  return endpoint === undefined || isIPv6(endpoint.host) ? undefined : hostNameOf(endpoint.host)
}

/** A weighted shuffle, in which heavier instances tend to come first (Efraimidis and Spirakis, 2006). */
function drawByWeight(
  instances: readonly ServiceInstance[],
  random: Pick<Random, 'float'>,
): readonly ServiceInstance[] {
  const from = Math.floor(random.float() * instances.length)
  const sampled =
    instances.length <= maxInstances
      ? instances
      : Array.from(
          { length: maxInstances },
          (_, i) => instances[(from + i) % instances.length] as ServiceInstance,
        )
  return sampled
    .map((instance) => ({ instance, rank: -Math.log(1 - random.float()) / instance.weight }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ instance }) => instance)
}

function ttlOf({ directory, ttlS }: DnsAnswerOptions): number {
  return directory.freshness.stale ? Math.min(staleTtlS, ttlS) : ttlS
}

function soa(options: DnsAnswerOptions): Data {
  const serial = options.directory.freshness.revision % 2 ** 32
  // Serial, refresh, retry, expire, and the TTL of negative answers.
  const numbers = [serial, 60, 10, 600, ttlOf(options)]
  return { type: 'SOA', server: 'ns.althing', mailbox: 'hostmaster.althing', numbers }
}

/** Encodes as many records as fit. A truncated UDP answer sets the TC flag, so that the client retries over TCP. */
function write(query: DnsQuery, reply: Reply, options: DnsAnswerOptions): Uint8Array {
  const { aliases = [], answers = [], additionals = [] } = reply
  const { rcode, isNegative = false, isForeign = false } = reply
  const ttl = ttlOf(options)
  const isStale = options.directory.freshness.stale && !isForeign
  const ednsOptions = isStale ? staleOption : noOption
  const writer = new DnsAnswerWriter(query, maxResponseBytes(query, options.over), maxEdnsBytes, ednsOptions)
  const name = aliases.at(-1)
  const fitsWhole =
    aliases.every((target, i) =>
      writer.add('answers', { name: aliases[i - 1], ttl, data: { type: 'CNAME', target } }),
    ) && answers.every((data) => writer.add('answers', { name, ttl, data }))
  if (isNegative) writer.add('authorities', { name: 'althing', ttl, data: soa(options) })
  if (fitsWhole) additionals.every((record) => writer.add('additionals', record))
  return writer.finish({
    rcode,
    authoritative: !isForeign && query.question.class !== classes.ANY,
    truncated: !fitsWhole && options.over === 'udp',
  })
}

function maxResponseBytes({ edns }: DnsQuery, over: 'udp' | 'tcp'): number {
  if (over === 'tcp') return maxTcpBytes
  return Math.min(maxEdnsBytes, Math.max(maxPlainBytes, edns?.bytesMax ?? maxPlainBytes))
}
