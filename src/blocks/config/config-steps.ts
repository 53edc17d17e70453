// The steps that change a scope: write a version, and widen, promote or abort a staged one (a gradual rollout). Each
// returns the new record, its history `entries`, and the versions `toCheck` against the schema. `writeConfig` applies
// it.
import { refusal } from '../../core/contracts/errors.ts'
import type { ConfigStep, NextRecord, Signature } from './config-writer.ts'
import type { ConfigRecord, ReleaseRule, ReleaseStep, StoredVersion, VersionCause } from './config-record.ts'
import { checkedRule, widenedRule } from './staged-release.ts'

export interface ReleaseRequest {
  /** The percentage of instances that get the version, from 0 to 100, chosen by a hash of their ids. */
  readonly share?: number
  /** Releases the version to instances that have all of these labels. */
  readonly match?: Readonly<Record<string, string>>
}

const maxSteps = 50

type Content = Pick<StoredVersion, 'values' | 'instances'>

/** Creates a version. It goes to all instances at once, or is staged for those that `release` selects. */
export function newVersion(
  cause: VersionCause,
  contentOf: (before: ConfigRecord) => Content | Promise<Content>,
  release: ReleaseRequest | undefined,
): ConfigStep {
  const rule = release === undefined ? undefined : checkedRule(release)
  return async (before, signature) => {
    assertNothingStaged(before)
    const content = await contentOf(before)
    const version: StoredVersion = { version: before.latest + 1, ...content, cause, ...signature }
    const latest = version.version
    if (rule === undefined) {
      const record = { ...before, latest, stable: version }
      return { record, entries: [{ ...version, steps: [] }], toCheck: [version] }
    }
    const steps = withStep([], 'staged', rule, signature)
    const record = { ...before, latest, staged: { version, rule, steps } }
    return { record, entries: [{ ...version, steps }], toCheck: [version] }
  }
}

/** Releases the staged version to more instances. */
export function widen(release: ReleaseRequest): ConfigStep {
  return (before, signature) => {
    const staged = stagedOf(before)
    const rule = widenedRule(staged.rule, release)
    const steps = withStep(staged.steps, 'widened', rule, signature)
    const record = { ...before, staged: { ...staged, rule, steps } }
    return { record, entries: [{ ...staged.version, steps }], toCheck: [] }
  }
}

/** Makes the staged version the stable one. */
export function promote(before: ConfigRecord, signature: Signature): NextRecord {
  const { version, rule, steps } = stagedOf(before)
  const { staged: _, ...rest } = before
  const entry = { ...version, steps: withStep(steps, 'promoted', rule, signature) }
  return { record: { ...rest, stable: version }, entries: [entry], toCheck: [version] }
}

/** Republishes the stable values under a new number, so that no instance sees its version number decrease. */
export function abort(before: ConfigRecord, signature: Signature): NextRecord {
  const { version, rule, steps } = stagedOf(before)
  const { staged: _, ...rest } = before
  const { values, instances } = before.stable
  const cause: VersionCause = { kind: 'abort', of: before.stable.version }
  const stable: StoredVersion = { version: before.latest + 1, values, instances, cause, ...signature }
  const ended = { ...version, steps: withStep(steps, 'aborted', rule, signature) }
  // The stable values are not validated again, because an abort must always be possible.
  return {
    record: { ...rest, latest: stable.version, stable },
    entries: [ended, { ...stable, steps: [] }],
    toCheck: [],
  }
}

function withStep(
  steps: readonly ReleaseStep[],
  step: ReleaseStep['step'],
  rule: ReleaseRule,
  by: Signature,
) {
  return [...steps, { step, ...rule, ...by }].slice(-maxSteps)
}

function stagedOf({ staged }: ConfigRecord): NonNullable<ConfigRecord['staged']> {
  if (staged === undefined)
    throw refusal('not-found', 'this configuration has no staged version to release, promote or abort')
  return staged
}

function assertNothingStaged({ staged }: ConfigRecord): void {
  if (staged === undefined) return
  const { version } = staged.version
  throw refusal('conflict', `version ${version} is being released in stages: promote it or abort it first`, {
    version,
  })
}
