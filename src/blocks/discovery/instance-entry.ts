// The stored form of the service registry: its keys, and the validation and decoding of its entries.
import { textFromBytes, type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { hostPortForm, parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { warnOnce } from '../../core/contracts/known-options.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { shortText } from '../../core/block/names.ts'
import type { CheckSpec } from './check-types.ts'
import type { InstanceUpdate, RegisterOptions, ServiceInstance } from './discovery-types.ts'

/** Each instance has the key `/althing/services/SERVICE/ID`, attached to the lease of its registration. */
export const servicesPrefix: ByteString = '/althing/services/'

/** The value of an instance's key. The service and id are in the key, and the store supplies the revisions. */
export interface InstanceEntry
  extends Omit<ServiceInstance, 'service' | 'id' | 'registrar' | 'registrationRevision' | 'revision'> {
  /** Default: `'process'`. Entries of earlier releases lack this field. */
  readonly registrar?: 'process' | 'api'
  /** A random id, by which a process recognises its own entry after a write with an unknown outcome. */
  readonly nonce?: string
}

export const instanceDefaults = { zone: '', version: '', weight: 100, ttl: '15s' } as const

/** The options that describe an instance, and that an update may change. */
export const descriptionFields = ['address', 'zone', 'version', 'weight', 'metadata'] as const
type Description = (typeof descriptionFields)[number]

const namePattern = /^[A-Za-z0-9._-]{1,128}$/
/** The longest DNS name. */
const maxHostChars = 253
const maxAddressChars = 1_024
const maxMetadataEntries = 64
const maxMetadataChars = 4_096

export function serviceRange(service: string): KeySpan {
  return prefixRange(`${servicesPrefix}${registryName('service', service)}/`)
}

export function instanceKey(service: string, id: string): ByteString {
  return serviceRange(service).key + registryName('id', id)
}

export function idOfKey(key: ByteString): string {
  return key.slice(key.indexOf('/', servicesPrefix.length) + 1)
}

export function serviceOfKey(key: ByteString): string {
  return key.slice(servicesPrefix.length, key.indexOf('/', servicesPrefix.length))
}

/** Validates the descriptive fields of an entry, and applies their defaults. */
export function describeInstance(
  given: Pick<RegisterOptions, Description>,
): Pick<InstanceEntry, Description> {
  const { address, zone = instanceDefaults.zone, version = instanceDefaults.version, metadata = {} } = given
  const weight = given.weight ?? instanceDefaults.weight
  checkAddress(address)
  shortText('zone', zone, 256)
  shortText('version', version, 256)
  if (!Number.isFinite(weight) || weight < 0 || weight > 10_000) {
    throw invalidArgument('weight', weight, 'a number from 0 to 10000')
  }
  checkMetadata(metadata)
  return { address, zone, version, weight, metadata: { ...metadata } }
}

export function changeInstance(entry: InstanceEntry, changes: InstanceUpdate): InstanceEntry {
  return { ...entry, ...describeInstance(withDefaults(entry, changes)) }
}

export function encodeInstanceEntry(entry: InstanceEntry): Uint8Array {
  return jsonBytes(entry)
}

/** Returns `undefined` for a malformed entry, so that it is skipped without affecting the others. */
export function decodeInstance(kv: KeyValue): ServiceInstance | undefined {
  const service = serviceOfKey(kv.key)
  const id = idOfKey(kv.key)
  const entry = namePattern.test(id) ? decodeInstanceEntry(kv.value) : undefined
  return entry === undefined ? undefined : instanceOf(service, id, entry, kv)
}

export function decodeInstanceEntry(value: Uint8Array): InstanceEntry | undefined {
  try {
    const entry = JSON.parse(textFromBytes(value)) as InstanceEntry
    return isInstanceEntry(entry) ? entry : undefined
  } catch {
    return undefined
  }
}

export function instanceOf(
  service: string,
  id: string,
  entry: InstanceEntry,
  revisions: { readonly createRevision: number; readonly modRevision: number },
): ServiceInstance {
  const { nonce: _, registrar = 'process', ...fields } = entry
  return {
    ...fields,
    service,
    id,
    registrar,
    registrationRevision: revisions.createRevision,
    revision: revisions.modRevision,
  }
}

export function registryName(field: string, name: string): string {
  if (typeof name !== 'string' || !namePattern.test(name)) {
    throw invalidArgument(field, name, '1..128 characters of A-Z a-z 0-9 . _ -')
  }
  return name
}

/** Programs may list any address, such as a URL or a socket's path. The gateway can only send to `HOST:PORT`. */
function checkAddress(address: string): void {
  if (typeof address !== 'string' || address === '' || address.length > maxAddressChars)
    throw invalidArgument('address', address, `1..${maxAddressChars} characters, usually ${hostPortForm}`)
  const parts = parseHostPort(address)
  if (
    parts === undefined ||
    parts.port < 1 ||
    parts.host.length > maxHostChars ||
    !URL.canParse(`http://${address}`)
  )
    warnOnce(
      'ALTHING_UNROUTABLE_ADDRESS',
      'address',
      `the gateway, calls and DNS reach an instance only if its address is ${hostPortForm}`,
    )
}

function checkMetadata(metadata: Readonly<Record<string, string>>): void {
  const entries = Object.entries(metadata)
  const isText = entries.every(([, value]) => typeof value === 'string')
  const chars = isText ? entries.reduce((sum, [name, value]) => sum + name.length + value.length, 0) : 0
  if (isText && entries.length <= maxMetadataEntries && chars <= maxMetadataChars) return
  throw invalidArgument(
    'metadata',
    metadata,
    `at most ${maxMetadataEntries} strings with ${maxMetadataChars} characters in total`,
  )
}

function isInstanceEntry(entry: Partial<InstanceEntry> | null): boolean {
  return (
    typeof entry === 'object' &&
    typeof entry?.address === 'string' &&
    typeof entry.weight === 'number' &&
    (entry.state === 'up' || entry.state === 'draining') &&
    typeof entry.health?.state === 'string' &&
    (entry.check === undefined || isCheckSpec(entry.check))
  )
}

function isCheckSpec(spec: Partial<CheckSpec>): boolean {
  const { kind, target, args = [], expectStatus = [200, 299], removeAfterMs = 0 } = spec
  const numbers = [
    spec.intervalMs,
    spec.timeoutMs,
    spec.unhealthyAfter,
    spec.healthyAfter,
    spec.flapChangesMax,
    ...expectStatus,
  ]
  return (
    (kind === 'http' || kind === 'tcp' || kind === 'script') &&
    typeof target === 'string' &&
    args.every((argument) => typeof argument === 'string') &&
    (spec.by === 'self' || spec.by === 'cluster') &&
    numbers.every((number) => typeof number === 'number' && number > 0) &&
    [spec.flapWindowMs, removeAfterMs].every((ms) => typeof ms === 'number' && ms >= 0)
  )
}
