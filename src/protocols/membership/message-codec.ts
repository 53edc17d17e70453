import { Packr } from 'msgpackr'
import { AlthingError } from '../../core/contracts/errors.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import { tagBytes, utf8Bytes } from './claim.ts'
import { type Claim, claimStates, type MemberDetails, membershipLimits, type SwimMessage } from './types.ts'

/**
 * The wire format of SWIM messages: one MessagePack array.
 *
 *     [version, type, from, claims, ...body]
 *     claim     [id, incarnation, state, by, details or null]
 *     details   [address, [name, value, name, value, ...], degraded]
 *
 * A receiver ignores any fields after those that it knows, so that a later version can add some.
 */
const membershipVersion = 1

const packr = new Packr({ useRecords: false, int64AsType: 'number' })

/** The most claims in one message, which is more than fit in a datagram. */
const maxClaims = 16_384
const maxSeq = 2 ** 32
const maxScore = 1_000

const seq = (value: unknown): number => integerBelow(value, maxSeq)
const score = (value: unknown): number => integerBelow(value, maxScore)
const addressOf = (value: unknown): string => textOf(value, 1, membershipLimits.maxAddressBytes)

/** The fields of each message type in wire order, with their validators. Type codes count from 1. */
const bodies = {
  ping: { seq, to: idOf, score },
  ack: { seq, score },
  pingRequest: { seq, target: idOf, targetAddress: addressOf },
  nack: { seq },
  gossip: {},
  slow: { roundTripMs: duration },
  sync: { digest: (value: unknown) => integerBelow(value, 2 ** 32) },
  page: { wantsBack: flag },
} satisfies {
  [Each in SwimMessage as Each['type']]: {
    [Name in Exclude<keyof Each, 'type' | 'from' | 'claims' | 'life'>]: (value: unknown) => Each[Name]
  }
}
const types = Object.keys(bodies) as readonly SwimMessage['type'][]

export function encodeSwimMessage(message: SwimMessage): Uint8Array {
  const { type, from, claims } = message
  const body = Object.keys(bodies[type]).map((name): unknown => Reflect.get(message, name))
  if ('life' in message && message.life !== undefined) body.push(message.life.since, message.life.draw)
  return packr.pack([membershipVersion, types.indexOf(type) + 1, from, claims.map(encodeClaim), ...body])
}

/** Throws `corrupt` for any bytes that {@link encodeSwimMessage} would not produce. */
export function decodeSwimMessage(bytes: Uint8Array): SwimMessage {
  try {
    const [version, code, from, claims, ...body] = arrayOf(packr.unpack(bytes))
    if (version !== membershipVersion) throw new Error('a membership message has an unknown version')
    const type = typeof code === 'number' ? types[code - 1] : undefined
    if (type === undefined) throw new Error('a membership message has an unknown type')
    const message: Record<string, unknown> = { type, from: idOf(from), claims: claimsOf(claims) }
    for (const [name, check] of Object.entries<(value: unknown) => unknown>(bodies[type]))
      message[name] = check(body.shift())
    // A ping or an ack may end with its sender's `life`, which settles name conflicts.
    const [since, draw] = body
    if ((type === 'ping' || type === 'ack') && since !== undefined)
      message['life'] = {
        since: integerBelow(since, membershipLimits.maxIncarnation),
        draw: integerBelow(draw, 2 ** 32),
      }
    return message as unknown as SwimMessage
  } catch (cause) {
    throw new AlthingError('corrupt', 'malformed membership message', { cause })
  }
}

function encodeClaim({ id, incarnation, state, by, details }: Claim): unknown {
  return [
    id,
    incarnation,
    claimStates.indexOf(state),
    by,
    details === undefined ? null : encodeDetails(details),
  ]
}

function encodeDetails({ address, tags, degraded }: MemberDetails): unknown {
  return [address, Object.entries(tags).flat(), degraded]
}

function claimsOf(value: unknown): Claim[] {
  const items = arrayOf(value)
  if (items.length > maxClaims) throw new Error('too many member updates in one message')
  return items.map(claimOf)
}

function claimOf(value: unknown): Claim {
  const [id, incarnation, stateCode, by, details] = arrayOf(value)
  const state = claimStates[integerBelow(stateCode, claimStates.length)]
  if (state === undefined) throw new Error('a membership message has an unknown member state')
  if (state === 'alive' && details === null)
    throw new Error('a membership message reports a member as alive, but lacks its details')
  return {
    id: idOf(id),
    incarnation: integerBelow(incarnation, membershipLimits.maxIncarnation),
    state,
    by: textOf(by, 0, membershipLimits.maxIdBytes),
    ...(details === null ? {} : { details: detailsOf(details) }),
  }
}

function detailsOf(value: unknown): MemberDetails {
  const [address, tags, degraded] = arrayOf(value)
  return {
    address: addressOf(address),
    tags: tagsOf(arrayOf(tags)),
    degraded: textOf(degraded, 0, membershipLimits.maxDegradedBytes),
  }
}

function tagsOf(items: readonly unknown[]): Readonly<Record<string, string>> {
  const { maxTags, maxTagBytes } = membershipLimits
  if (items.length % 2 !== 0 || items.length > 2 * maxTags)
    throw new Error('malformed member tags in a membership message')
  const texts = items.map((item) => textOf(item, 0, maxTagBytes))
  const names = texts.filter((_, i) => i % 2 === 0)
  const tags = Object.fromEntries(names.map((name, i) => [name, texts[2 * i + 1] as string]))
  if (tagBytes(tags) > maxTagBytes) throw new Error('member tags are too long in a membership message')
  return tags
}

function arrayOf(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new Error('expected an array in a membership message')
  return value
}

function idOf(value: unknown): string {
  return textOf(value, 1, membershipLimits.maxIdBytes)
}

function textOf(value: unknown, min: number, max: number): string {
  if (typeof value !== 'string') throw new Error('expected a string in a membership message')
  const bytes = utf8Bytes(value)
  if (bytes < min || bytes > max) throw new Error('string length is out of range in a membership message')
  return value
}

function integerBelow(value: unknown, below: number): number {
  if (!isWholeNumber(value, 0, below - 1))
    throw new Error('expected an integer within range in a membership message')
  return value
}

function duration(value: unknown): number {
  if (typeof value !== 'number' || !(value >= 0 && value < 2 ** 40))
    throw new Error('expected a duration in a membership message')
  return value
}

function flag(value: unknown): boolean {
  if (typeof value !== 'boolean') throw new Error('expected a boolean in a membership message')
  return value
}
