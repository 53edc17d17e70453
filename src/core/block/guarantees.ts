// Each block names the guarantees that it needs, and refuses to start on an engine that lacks one.
import { refusal } from '../contracts/errors.ts'
import { oneOf } from '../contracts/one-of.ts'
import type { Store, StoreCapabilities } from '../contracts/store.ts'

/** A guarantee that a block can require of an engine. List it in `accept` to run without it. */
export type Guarantee =
  'linearizable' | 'durable' | 'lease-survives-failover' | 'server-time' | 'fencing' | 'watch-resume'

const holds: Readonly<Record<Guarantee, (capabilities: StoreCapabilities) => boolean>> = {
  linearizable: (capabilities) => capabilities.linearizable,
  // Blocks need a store that never keeps serving after it lost an acknowledged write. A server that can do so repeats
  // revisions, and declares no fencing. `memory:` cannot: its data ends together with its only process.
  durable: (capabilities) => capabilities.durability !== 'memory' || capabilities.fencing,
  'lease-survives-failover': (capabilities) => capabilities.leaseSurvivesFailover,
  'server-time': (capabilities) => capabilities.timeAuthority === 'server',
  fencing: (capabilities) => capabilities.fencing,
  'watch-resume': (capabilities) => capabilities.watchResume,
}

export const guarantees = Object.keys(holds) as readonly Guarantee[]

/** The guarantees and features that a block requires of an engine. */
export interface Requirements {
  readonly recipe: string
  readonly needs: readonly Guarantee[]
  /** Accepting this guarantee's absence waives all of `needs`, because an engine lacks them for the same reason. */
  readonly waivedBy?: Guarantee
  /** An optional engine feature that the block cannot run without. */
  readonly uses?: 'openLog' | 'openBlobs' | 'openShards'
}

/** The requirements for writing the user's own keys. */
export const keyRequirements: Requirements = { recipe: 'store', needs: ['durable'], waivedBy: 'fencing' }

/** Returns the required guarantees that an engine with these capabilities lacks. */
export function missingGuarantees(
  capabilities: StoreCapabilities,
  { needs }: Requirements,
): readonly Guarantee[] {
  return needs.filter((need) => !holds[need](capabilities))
}

/** Whether the engine lets this block start whatever it lacks. `recipe` is the block's name. */
export function isBestEffort({ bestEffort }: StoreCapabilities, recipe: string): boolean {
  return bestEffort?.some((each) => each === recipe || each === '*') === true
}

/** Throws `missing-guarantee`, with `details.missing`, if the store lacks a guarantee that is not in `accept`. */
export function assertGuarantees(
  store: Store,
  requirements: Requirements,
  options: { readonly accept?: readonly Guarantee[] | undefined } = {},
): void {
  store.control?.whenOpen?.((opened) => assertGuarantees(opened, requirements, options))
  const lacking = missingGuarantees(store.capabilities, requirements)
  const accepts = (name?: Guarantee): boolean =>
    new Set<unknown>(options.accept ?? acceptedByEnvironment()).has(name)
  const missing = lacking.filter((need) => !accepts(need) && !accepts(requirements.waivedBy))
  if (missing.length === 0 || isBestEffort(store.capabilities, requirements.recipe))
    return requirements.needs.includes('fencing') ? store.control?.protectTokens?.() : undefined
  const names = missing.map((name) => `'${name}'`).join(', ')
  throw refusal(
    'missing-guarantee',
    `${requirements.recipe} needs ${names}, which this store does not guarantee; ${store.capabilities.remedy ?? 'choose another engine'}, or ${howToAccept(store.capabilities, options.accept)}`,
    { recipe: requirements.recipe, missing },
  )
}

/** Words the advice to accept the risk. It names all that the engine lacks, so that the next block starts too. */
export function howToAccept(capabilities: StoreCapabilities, accepted?: readonly Guarantee[]): string {
  const all = guarantees.filter((name) => !holds[name](capabilities) || new Set(accepted).has(name))
  return `accept the risk with accept: ['${all.join("', '")}'] in open(), or with ALTHING_ACCEPT=${all.join()} or --accept for commands`
}

/** Parses names that are separated by commas. Throws `invalid-argument`. */
export function guaranteesIn(field: string, text = ''): Guarantee[] {
  return (text.match(/[^\s,]+/g) ?? []).map((name) => oneOf(field, name, guarantees))
}

/** The default of the option `accept`. Throws `invalid-argument`. */
export function acceptedByEnvironment(): Guarantee[] {
  return guaranteesIn('ALTHING_ACCEPT', globalThis.process?.env['ALTHING_ACCEPT'])
}
