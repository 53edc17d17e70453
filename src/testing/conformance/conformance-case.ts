import type { Store, StoreCapabilities } from '../../core/contracts/store.ts'
import type { Guarantee } from '../../core/block/guarantees.ts'
import type { BedOf, ConformanceAbility } from './bed.ts'
import type { Scene } from './scene.ts'

/** A declared engine capability that a conformance case verifies. */
export type ConformanceClaim = Guarantee | 'exactly-once' | 'watch-progress'

export type ConformanceCase = CaseOf<Store, ConformanceClaim>

/** One test case of a conformance suite. */
export interface CaseOf<Client, Claim> {
  /** The behaviour under test. Unique within the suite. */
  readonly name: string
  /** The area of the engine contract that the case covers. */
  readonly area: string
  /** The declared capability that this case verifies. Absent if every engine must pass it. */
  readonly proves?: Claim
  /** Why the case should be skipped: the engine or the fixture lacks a feature that it needs. */
  readonly absence?: string
  /** Runs the case, and rejects if it fails. It closes its clients and, on success, removes its keys and leases. */
  run(bed: BedOf<Client>): Promise<void>
}

type Play<On> = (scene: On) => Promise<void>

/** A case that needs a capability of the engine, or an ability of the test fixture. */
export interface CaseDefinition<On = Scene, Claim = ConformanceClaim, Ability = ConformanceAbility> {
  readonly proves?: Claim
  readonly needs?: Ability | readonly Ability[]
  readonly play: Play<On>
}

/** Cases by their names. */
export type CasesOf<On, Claim, Ability> = Readonly<
  Record<string, Play<On> | CaseDefinition<On, Claim, Ability>>
>

export type Cases = CasesOf<Scene, ConformanceClaim, ConformanceAbility>

/** Cases that all prove the same claim. */
export function proving<On, Claim, Ability>(
  claim: NoInfer<Claim>,
  cases: CasesOf<NoInfer<On>, NoInfer<Claim>, NoInfer<Ability>>,
): CasesOf<On, Claim, Ability> {
  const proofs = Object.entries(cases).map(([name, each]) => [name, { proves: claim, ...definitionOf(each) }])
  return Object.fromEntries(proofs) as typeof cases
}

function definitionOf<On, Claim, Ability>(
  each: CasesOf<On, Claim, Ability>[string],
): CaseDefinition<On, Claim, Ability> {
  return typeof each === 'function' ? { play: each } : each
}

/** The cases do not wait for progress notifications that are rarer than this. */
const maxProgressMs = 5_000

export const holds: Readonly<Record<ConformanceClaim, (capabilities: StoreCapabilities) => boolean>> = {
  linearizable: (capabilities) => capabilities.linearizable,
  durable: (capabilities) => capabilities.durability !== 'memory',
  'lease-survives-failover': (capabilities) => capabilities.leaseSurvivesFailover,
  'server-time': (capabilities) => capabilities.timeAuthority === 'server',
  fencing: (capabilities) => capabilities.fencing,
  'watch-resume': (capabilities) => capabilities.watchResume,
  'exactly-once': (capabilities) => capabilities.exactlyOnce,
  'watch-progress': ({ watchProgressMsMin = 0 }) => watchProgressMsMin <= maxProgressMs,
}

/** Why a case that needs the ability is skipped. */
export const lacking: Readonly<Record<ConformanceAbility, string>> = {
  clients: 'has one client at a time',
  restart: 'cannot be restarted on the same data',
  failover: 'has no second member to take over',
  cut: 'has no connections to cut',
  'bulk-renewal': 'has no keepLeasesAlive',
  broadcast: 'has no broadcast',
}

/** Turns a contract's case definitions into runnable cases for one engine. */
export function toCases<Client, On, Capabilities, Claim extends string, Ability extends string>(
  suite: {
    readonly areas: Readonly<Record<string, CasesOf<On, Claim, Ability>>>
    readonly holds: Readonly<Record<Claim, (capabilities: Capabilities) => boolean>>
    readonly without: Readonly<Record<Ability, string>>
  },
  engine: { readonly capabilities: Capabilities; readonly abilities?: readonly Ability[] },
  run: (bed: BedOf<Client>, play: Play<On>, title: string) => Promise<void>,
): CaseOf<Client, Claim>[] {
  const absenceOf = (proves: Claim | undefined, needs: readonly Ability[]): string | undefined => {
    if (proves !== undefined && !suite.holds[proves](engine.capabilities))
      return `the engine does not claim '${proves}'`
    const missing = needs.find((need) => engine.abilities?.includes(need) !== true)
    return missing === undefined ? undefined : `the engine, as it is set up here, ${suite.without[missing]}`
  }
  return Object.entries(suite.areas).flatMap(([area, cases]) =>
    Object.entries(cases).map(([name, each]): CaseOf<Client, Claim> => {
      const { proves, needs = [], play } = definitionOf(each)
      const absence = absenceOf(proves, typeof needs === 'string' ? [needs] : needs)
      return { name, area, proves, absence, run: (bed) => run(bed, play, `${area} ${name}`) }
    }),
  )
}
