import { isIPv4, isIPv6 } from 'node:net'
import { ipv6Bytes, parseHostPort } from '../../../../core/contracts/address.ts'
import type { Random } from '../../../../core/contracts/world.ts'
import { isEligible, type ServiceInstance } from '../../discovery-types.ts'
import { bareAnswer, DnsAnswerWriter, type DnsRecord } from './dns-answer-writer.ts'
import { classes, flagBits, headerBytes, rcodes, recordTypes } from './dns-codes.ts'
import { type DnsName, fitsDns, hostNameOf, readDnsName } from './dns-name.ts'
import { type DnsQuery, readQuery } from './dns-query.ts'

/** What the answers are made of. */
export interface DnsDirectory {
  readonly freshness: { readonly isKnown: boolean; readonly stale: boolean; readonly revision: number }
  /** In any case of letters; `undefined` when nothing of that name is registered. */
  instancesFolded(service: string): readonly ServiceInstance[] | undefined
  /** Whether the name of a service ends with this one after a dot: `db.main` with `main`. */
  hasNameBelow(name: string): boolean
}

export interface DnsAnswerOptions {
  readonly directory: DnsDirectory
  readonly random: Pick<Random, 'float'>
  /** Seconds for which an answer may be kept. */
  readonly ttlS: number
  readonly over: 'udp' | 'tcp'
}

/** RFC 1035: what UDP carries without EDNS. */
const maxPlainBytes = 512
/** What is never cut to pieces on the way (DNS flag day 2020). */
const maxEdnsBytes = 1_232
const maxTcpBytes = 65_535
/** Of so many instances at most one answer is made, drawn at random. */
const maxInstances = 1_000
/** Aliases that one answer follows. */
const maxAliases = 8
/** A stale answer is asked for again soon. */
const staleTtlS = 1
/** RFC 8914: the option Extended DNS Error (15), of two bytes, with "Stale Answer" (3). */
const staleOption = Uint8Array.of(0, 15, 0, 2, 0, 3)
const noOption = new Uint8Array()

type Data = DnsRecord['data']

interface Reply {
  readonly rcode: number
  /** Where the name that was asked for leads to, step by step (CNAME). All else is about the last of them. */
  readonly aliases?: readonly string[]
  readonly answers?: readonly Data[]
  readonly additionals?: readonly DnsRecord[]
  /** The zone's SOA goes with it: how long "no" may be kept. */
  readonly isNegative?: boolean
  /** Not for this server to say. */
  readonly isForeign?: boolean
}

const noData: Reply = { rcode: rcodes.ok, isNegative: true }
const noName: Reply = { rcode: rcodes.nameError, isNegative: true }
/** RFC 8482: a short answer to ANY, so that nobody is flooded with a long one. */
const anything: Reply = { rcode: rcodes.ok, answers: [{ type: 'HINFO', cpu: 'RFC8482' }] }

/** The answer to one packet; `undefined` where there is nothing to answer: not even a header, or itself an answer. Never throws. */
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
  const isOurs = question.class === classes.IN || question.class === classes.ANY
  const isTransfer = question.type === recordTypes.AXFR || question.type === recordTypes.IXFR
  if (!isOurs || isTransfer) return { rcode: rcodes.refused, isForeign: true }
  return nameReply(question.labels, question.type, options, [])
}

/** `former`: the names that have led here. */
function nameReply(
  labels: readonly string[],
  type: number,
  options: DnsAnswerOptions,
  former: readonly string[],
): Reply {
  const name = readDnsName(labels)
  if (name === undefined) return { rcode: rcodes.refused, isForeign: true }
  if (!options.directory.freshness.isKnown) return { rcode: rcodes.serverFailure }
  if (name.kind === 'nothing') return noName
  if (name.kind === 'branch') return type === recordTypes.ANY ? anything : noData
  if (name.kind === 'apex') return apexReply(type, options)
  const found = findInstances(name, options.directory)
  if (found === undefined) return noName
  const eligible = found.filter(isEligible)
  const names = [...former, labels.join('.').toLowerCase()]
  const alias = name.isForPorts ? undefined : aliasOf(eligible, options, names)
  if (alias === undefined) return serviceReply(type, name.isForPorts, eligible, options)
  const isFollowed = type !== recordTypes.CNAME && type !== recordTypes.ANY && names.length < maxAliases
  const next = isFollowed ? nameReply(alias.split('.'), type, options, names) : undefined
  // RFC 1034, section 4.3.2: from an alias it goes on with the name that it leads to, as long as that is one of ours.
  if (next === undefined || next.isForeign === true) return { rcode: rcodes.ok, aliases: [alias] }
  return { ...next, aliases: [alias, ...(next.aliases ?? [])] }
}

function apexReply(type: number, options: DnsAnswerOptions): Reply {
  if (type === recordTypes.SOA) return { rcode: rcodes.ok, answers: [soa(options)] }
  if (type === recordTypes.NS) return { rcode: rcodes.ok, answers: [{ type: 'NS', target: 'ns.althing' }] }
  return type === recordTypes.ANY ? anything : noData
}

/**
 * Every place at which the name can be cut into an id and a service is tried: both may have dots in them. None, but not `undefined`, where there are only longer names:
 * resolvers take "no such name" for all that is below, too (RFC 8020).
 */
function findInstances(
  { labels, zone }: Extract<DnsName, { kind: 'service' }>,
  directory: DnsDirectory,
): readonly ServiceInstance[] | undefined {
  let isBranch = false
  for (let i = 0; i < labels.length; i++) {
    const instances = directory.instancesFolded(labels.slice(i).join('.'))
    if (instances === undefined) continue
    const inZone =
      zone === undefined ? instances : instances.filter((instance) => instance.zone.toLowerCase() === zone)
    const id = labels.slice(0, i).join('.').toLowerCase()
    const found = id === '' ? inZone : inZone.filter((instance) => isCalled(instance, id))
    if (found.length > 0) return found
    isBranch ||= inZone.some((instance) => instance.id.toLowerCase().endsWith(`.${id}`))
  }
  return isBranch || directory.hasNameBelow(labels.join('.')) ? [] : undefined
}

function isCalled(instance: ServiceInstance, id: string): boolean {
  return instance.id.toLowerCase() === id || placeOf(instance)?.address?.hex === id
}

/** The host of an instance, where none has an address: next to a CNAME there is nothing else (RFC 1034, section 3.6.2). */
function aliasOf(
  eligible: readonly ServiceInstance[],
  { random }: DnsAnswerOptions,
  names: readonly string[],
): string | undefined {
  if (eligible.some((instance) => placeOf(instance)?.address !== undefined)) return undefined
  return drawByWeight(eligible, random)
    .map((instance) => hostOf(placeOf(instance)))
    .find((host) => host !== undefined && !names.includes(host.toLowerCase()))
}

function serviceReply(
  type: number,
  isForPorts: boolean,
  eligible: readonly ServiceInstance[],
  options: DnsAnswerOptions,
): Reply {
  const places = drawByWeight(eligible, options.random).flatMap((instance) => placeOf(instance) ?? [])
  if (type === recordTypes.ANY) return anything
  if (type === recordTypes.SRV) return portsReply(places, ttlOf(options))
  const wanted = type === recordTypes.A ? 'A' : type === recordTypes.AAAA ? 'AAAA' : undefined
  if (isForPorts || wanted === undefined) return noData
  const answers = new Map<string, Data>()
  for (const { address } of places) if (address?.type === wanted) answers.set(address.hex, address)
  return { rcode: rcodes.ok, answers: [...answers.values()], isNegative: answers.size === 0 }
}

/** Ports and targets, with the addresses of the targets beside. No record comes twice (RFC 2181, section 5), though instances may share an address. */
function portsReply(places: readonly Place[], ttl: number): Reply {
  const answers = new Map<string, Data>()
  const additionals = new Map<string, DnsRecord>()
  for (const place of places) {
    const { instance, port, address } = place
    const target = address === undefined ? hostOf(place) : targetOf(instance, address.hex)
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

/** An id that DNS has no room for gives way to the digits of the address. */
function targetOf({ id, service }: ServiceInstance, hex: string): string | undefined {
  return [id, hex].map((first) => `${first}.${service}.service.althing`).find(fitsDns)
}

interface Place {
  readonly instance: ServiceInstance
  readonly host: string
  readonly port: number
  /** Undefined where the host has a name, or an address of this link alone (`fe80::1%eth0`). */
  readonly address: { readonly type: 'A' | 'AAAA'; readonly hex: string } | undefined
}

/** An address that is no `host:port` has no place in DNS. */
function placeOf(instance: ServiceInstance): Place | undefined {
  const parts = parseHostPort(instance.address)
  return parts === undefined ? undefined : { instance, ...parts, address: addressOf(parts.host) }
}

function addressOf(host: string): Place['address'] {
  if (isIPv4(host)) return { type: 'A', hex: Buffer.from(host.split('.').map(Number)).toString('hex') }
  const bytes = ipv6Bytes(host)
  return bytes && { type: 'AAAA', hex: bytes.toString('hex') }
}

/** The name of its host, if it has one that DNS has room for. */
function hostOf(place: Place | undefined): string | undefined {
  return place === undefined || isIPv6(place.host) ? undefined : hostNameOf(place.host)
}

/** A random order in which the heavier tend to come first (Efraimidis and Spirakis, 2006). */
function drawByWeight(
  instances: readonly ServiceInstance[],
  random: Pick<Random, 'float'>,
): readonly ServiceInstance[] {
  const from = Math.floor(random.float() * instances.length)
  const few =
    instances.length <= maxInstances
      ? instances
      : Array.from(
          { length: maxInstances },
          (_, i) => instances[(from + i) % instances.length] as ServiceInstance,
        )
  return few
    .map((instance) => ({ instance, rank: -Math.log(1 - random.float()) / instance.weight }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ instance }) => instance)
}

function ttlOf({ directory, ttlS }: DnsAnswerOptions): number {
  return directory.freshness.stale ? Math.min(staleTtlS, ttlS) : ttlS
}

function soa(options: DnsAnswerOptions): Data {
  const serial = options.directory.freshness.revision % 2 ** 32
  const numbers = [serial, 60, 10, 600, ttlOf(options)]
  return { type: 'SOA', server: 'ns.althing', mailbox: 'hostmaster.althing', numbers }
}

/** As many records as there is room for. What must be left out over UDP says so (TC), and is told over TCP. */
function write(query: DnsQuery, reply: Reply, options: DnsAnswerOptions): Uint8Array {
  const { aliases = [], answers = [], additionals = [] } = reply
  const { rcode, isNegative = false, isForeign = false } = reply
  const ttl = ttlOf(options)
  const isStale = options.directory.freshness.stale && !isForeign
  const ednsOptions = isStale ? staleOption : noOption
  const writer = new DnsAnswerWriter(query, roomFor(query, options.over), maxEdnsBytes, ednsOptions)
  const name = aliases.at(-1)
  const isWhole =
    aliases.every((target, i) =>
      writer.add('answers', { name: aliases[i - 1], ttl, data: { type: 'CNAME', target } }),
    ) && answers.every((data) => writer.add('answers', { name, ttl, data }))
  if (isNegative) writer.add('authorities', { name: 'althing', ttl, data: soa(options) })
  if (isWhole) additionals.every((record) => writer.add('additionals', record))
  return writer.finish({
    rcode,
    authoritative: !isForeign && query.question.class !== classes.ANY,
    truncated: !isWhole && options.over === 'udp',
  })
}

function roomFor({ edns }: DnsQuery, over: 'udp' | 'tcp'): number {
  if (over === 'tcp') return maxTcpBytes
  return Math.min(maxEdnsBytes, Math.max(maxPlainBytes, edns?.bytesMax ?? maxPlainBytes))
}
