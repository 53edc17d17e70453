import { createHash } from 'node:crypto'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { shortText } from '../../core/block/names.ts'
import type { ConfigRecord, ReleaseRule, StoredVersion } from './config-record.ts'

/** The facts by which a staged release selects an instance. */
export interface InstanceIdentity {
  readonly instance: string
  readonly labels: Readonly<Record<string, string>>
}

const bucketsCount = 10_000
const maxLabels = 32

/** An instance's rollout position, from 0 to 99.99. It hashes scope and id, so widening never drops an instance. */
export function releasePlace(scope: string, instance: string): number {
  const digest = createHash('sha256').update(`${scope}\0${instance}`).digest()
  return Math.floor((digest.readUInt32BE(0) / 2 ** 32) * bucketsCount) / (bucketsCount / 100)
}

export function isChosen(scope: string, rule: ReleaseRule, { instance, labels }: InstanceIdentity): boolean {
  if (releasePlace(scope, instance) < rule.share) return true
  const { match } = rule
  if (match === undefined) return false
  return Object.entries(match).every(([name, value]) => Object.hasOwn(labels, name) && labels[name] === value)
}

/** The version that an instance should run: the staged one if the release selects it, or else the stable one. */
export function versionFor(scope: string, record: ConfigRecord, identity: InstanceIdentity): StoredVersion {
  const { stable, staged } = record
  return staged !== undefined && isChosen(scope, staged.rule, identity) ? staged.version : stable
}

/** Validates a release rule, or throws `invalid-argument`. */
export function checkedRule(rule: Partial<ReleaseRule>): ReleaseRule {
  const { share = 0, match } = rule
  if (typeof share !== 'number' || !(share >= 0 && share <= 100))
    throw invalidArgument('release.share', share, 'a percentage from 0 to 100')
  if (match === undefined) {
    if (share > 0) return { share }
    throw invalidArgument('release', rule, 'a share above 0, or labels to match')
  }
  return { share, match: checkedLabels('release.match', match, 1) }
}

export function checkedLabels(
  field: string,
  labels: Readonly<Record<string, string>>,
  minCount = 0,
): Readonly<Record<string, string>> {
  const entries = Object.entries(labels)
  if (entries.length < minCount || entries.length > maxLabels)
    throw invalidArgument(field, labels, `${minCount}..${maxLabels} labels`)
  for (const [name, value] of entries) {
    shortText(`${field} (name)`, name, 128)
    if (value === undefined) throw invalidArgument(`${field}.${name}`, value, 'a string')
    shortText(`${field}.${name}`, value, 256)
  }
  return Object.fromEntries(entries)
}

/** Widens a release rule. Throws `invalid-argument` if an instance that has the version would lose it. */
export function widenedRule(before: ReleaseRule, step: Partial<ReleaseRule>): ReleaseRule {
  const share = step.share ?? before.share
  const match = step.match ?? before.match
  const next = checkedRule({ share, match })
  if (next.share < before.share)
    throw invalidArgument(
      'release.share',
      share,
      `${before.share} or more: a staged rollout cannot shrink; abort it to start again`,
    )
  const keepsAllInstances = before.match === undefined || isWider(next.match ?? {}, before.match)
  if (!keepsAllInstances)
    throw invalidArgument(
      'release.match',
      step.match,
      'the current labels or a subset of them, because a release cannot shrink',
    )
  return next
}

/** Whether every instance that matches the labels `b` also matches `a`. */
function isWider(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  return Object.entries(a).every(([name, value]) => b[name] === value)
}
