// Validates the options and the published details of a SWIM member. Each check throws `invalid-argument`.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { tagBytes, utf8Bytes } from './claim.ts'
import { membershipLimits, type SwimOptions } from './types.ts'

const { maxIdBytes, maxAddressBytes, maxTagBytes, maxTags, maxDegradedBytes, maxIncarnation } =
  membershipLimits

/** The longest claim plus the longest message header. */
const minMessageBytes = 1_280

export function validateSwimOptions(options: SwimOptions): SwimOptions {
  checkText('id', options.id, 1, maxIdBytes)
  checkMemberAddress('address', options.address)
  checkTags(options.tags)
  checkRange('probeIntervalMs', options.probeIntervalMs, 10, 600_000)
  checkRange('probeTimeoutMs', options.probeTimeoutMs, 1, options.probeIntervalMs - 1)
  wholeNumber('indirectProbes', options.indirectProbes, 0, 16)
  checkRange('lambda', options.lambda, 0.5, 100)
  checkRange('suspicionAlpha', options.suspicionAlpha, 1, 100)
  checkRange('suspicionBeta', options.suspicionBeta, 1, 100)
  wholeNumber('suspicionConfirmations', options.suspicionConfirmations, 0, 16)
  wholeNumber('scoreMax', options.scoreMax, 0, 64)
  for (const name of ['slowMs', 'stallMs', 'syncIntervalMs', 'reconnectIntervalMs', 'forgetMs'] as const)
    checkRange(name, options[name], 1, 2 ** 40)
  checkRange('recoveredMs', options.recoveredMs, 0, 2 ** 40)
  checkRange('degradedHoldMs', options.degradedHoldMs, 0, 2 ** 40)
  wholeNumber('maxMembers', options.maxMembers, 2, 100_000)
  wholeNumber('messageBytesMax', options.messageBytesMax, minMessageBytes, 65_000)
  wholeNumber('incarnation', options.incarnation, 0, maxIncarnation - 1)
  return options
}

export function checkMemberAddress(field: string, address: string): void {
  checkText(field, address, 1, maxAddressBytes)
}

export function checkTags(tags: Readonly<Record<string, string>>): void {
  const names = Object.keys(tags)
  const isValid =
    names.length <= maxTags &&
    Object.values(tags).every((value) => typeof value === 'string') &&
    tagBytes(tags) <= maxTagBytes
  if (!isValid)
    throw invalidArgument(
      'tags',
      tags,
      `an object of at most ${maxTags} strings, totaling at most ${maxTagBytes} bytes`,
    )
}

export function checkDegraded(degraded: string): void {
  checkText('degraded', degraded, 0, maxDegradedBytes)
}

function checkText(field: string, value: string, min: number, max: number): void {
  const bytes = typeof value === 'string' ? utf8Bytes(value) : -1
  if (bytes < min || bytes > max) throw invalidArgument(field, value, `a string of ${min} to ${max} bytes`)
}

function checkRange(field: string, value: number, min: number, max: number): void {
  if (!(value >= min && value <= max)) throw invalidArgument(field, value, `${min} to ${max}`)
}
