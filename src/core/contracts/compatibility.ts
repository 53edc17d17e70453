// Where two releases contradict each other, one setting chooses between them (docs/decisions/0102-the-setting-names-a-release.md).
import { type ProcessRecord, version } from '../base/version.ts'
import { type Difference, type DifferenceRow, differences } from './differences.ts'
import { invalidArgument } from './errors.ts'
import { warnOnce } from './known-options.ts'
import type { Compatibility, World } from './world.ts'

/** The table under one setting. A value is true where the older behaviour applies. */
export type Behaviour = Readonly<Record<Difference, boolean>>

/** Oldest first. */
export const releases: readonly Compatibility[] = ['0.1', '0.2', '0.3', '0.4', '0.5', '0.6', '0.7']

export const newestRelease = releases.at(-1) as Compatibility

/** A program without the setting behaves as in this release, for ever. */
const unset: Compatibility = '0.7'

const ofReleases = new Map<Compatibility | undefined, Behaviour>()
/** Of the clients whose setting comes from the environment, or that have none. */
const ofClients = new WeakMap<object, Behaviour>()

/** False for a setting that only a newer Althing knows. */
export function isKnownRelease(given: unknown): given is Compatibility {
  return releases.includes(given as Compatibility)
}

export function isAtLeast(release: Compatibility | undefined, other: Compatibility): boolean {
  return releases.indexOf(release ?? unset) >= releases.indexOf(other)
}

/** The option, or else `ALTHING_COMPATIBILITY`. Throws `invalid-argument`. */
export function chosenCompatibility(option?: unknown): Compatibility | undefined {
  const given = option ?? (globalThis.process?.env['ALTHING_COMPATIBILITY']?.trim() || undefined)
  if (given === undefined || isKnownRelease(given)) return given
  const field = given === option ? 'compatibility' : 'ALTHING_COMPATIBILITY'
  throw invalidArgument(field, given, `one of the strings '${releases.join("', '")}'`)
}

/** Throws `invalid-argument`. */
export function behaviourOf(release: Compatibility | undefined): Behaviour {
  let behaviour = ofReleases.get(release)
  if (behaviour !== undefined) return behaviour
  if (release !== undefined) chosenCompatibility(release)
  const rows = Object.entries<DifferenceRow>(differences)
  behaviour = Object.fromEntries(rows.map(([name, row]) => [name, expectsOlder(release, row)])) as Behaviour
  ofReleases.set(release, behaviour)
  return behaviour
}

function expectsOlder(release: Compatibility | undefined, row: DifferenceRow): boolean {
  if (row.isReverted) return release === releases[releases.indexOf(row.since) - 1]
  return !isAtLeast(release, row.since) && !(row.isDefault && release === undefined)
}

/** Whether to keep the older behaviour. The name ties each caller to a row. */
export function keeps(world: Pick<World, 'compatibility'>, difference: Difference): boolean {
  const { compatibility } = world
  if (compatibility !== undefined && compatibility !== null) return behaviourOf(compatibility)[difference]
  return (ofClients.get(world) ?? behaviourOf(chosenCompatibility()))[difference]
}

/** The version and setting that a host or worker puts into its record. */
export function releaseStamp(world: Pick<World, 'compatibility'>): Omit<ProcessRecord, 'program'> {
  const compatibility = chosenCompatibility(world.compatibility)
  return compatibility === undefined ? { althing: version } : { althing: version, compatibility }
}

/** The world that carries the option to the engine and the blocks. Resolves the setting for that client. */
export function withCompatibility(world: World, { compatibility }: Pick<World, 'compatibility'>): World {
  if (compatibility !== undefined && compatibility !== world.compatibility) return { ...world, compatibility }
  if (world.compatibility === undefined) ofClients.set(world, behaviourOf(chosenCompatibility()))
  return world
}

/** On `globalThis`, so that a process that reloads its modules is told only once. */
export const settingNamed = Symbol.for('althing.settingNamed')

export { asBinding } from '../serverless/serverless-options.ts'

/** Tells a program without a setting what to add, unless the finding of old data has done so. */
export function warnOfNoSetting(world: Pick<World, 'compatibility'>): void {
  if (chosenCompatibility(world.compatibility) !== undefined || Reflect.has(globalThis, settingNamed)) return
  Reflect.set(globalThis, settingNamed, true)
  const text =
    `open() has no compatibility setting, so it keeps the defaults of Althing ${unset}. In a new program, add ` +
    `{ compatibility: '${newestRelease}' } to its options. For an existing one, see docs/operations/upgrades.md`
  warnOnce('ALTHING_COMPATIBILITY', 'no setting', text)
}

/** Names the setting to a program that has found old data, unless it has chosen a release. */
export function warnOfEarlierRelease(world: Pick<World, 'compatibility'>, finding: string): void {
  if (chosenCompatibility(world.compatibility) !== undefined) return
  const advice =
    "To run a program written for 0.1 unchanged, pass compatibility: '0.1' to open(), or set ALTHING_COMPATIBILITY=0.1"
  Reflect.set(globalThis, settingNamed, true)
  warnOnce('ALTHING_COMPATIBILITY', finding, `${finding}. ${advice} (docs/operations/upgrades.md)`)
}
