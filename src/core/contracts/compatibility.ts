// Where two releases contradict each other, the newer is the default and one setting selects the older (docs/decisions/0077-one-compatibility-setting.md).
import { invalidArgument } from './errors.ts'
import type { Compatibility, World } from './world.ts'

/** Every difference that the setting controls. The table in docs/operations/upgrades.md is checked against it. */
export const differences = {
  'compensation-key': {
    '0.1': "A compensation gets its step's `key`.",
    '0.2': "It gets its own `key`, and the step's as `stepKey`.",
  },
} as const satisfies Record<string, Record<Compatibility, string>>

export type Difference = keyof typeof differences

/** The option, or else `ALTHING_COMPATIBILITY`. Throws `invalid-argument`. */
export function chosenCompatibility(option?: unknown): Compatibility | undefined {
  const given = option ?? (globalThis.process?.env['ALTHING_COMPATIBILITY']?.trim() || undefined)
  if (given === undefined || given === '0.1' || given === '0.2') return given
  const field = given === option ? 'compatibility' : 'ALTHING_COMPATIBILITY'
  throw invalidArgument(field, given, "the string '0.1' or '0.2'")
}

/** Whether to behave as 0.1 did. The name ties each caller to a row of {@link differences}. May read the environment, so ask once. */
export function keeps(world: Pick<World, 'compatibility'>, _difference: Difference): boolean {
  return chosenCompatibility(world.compatibility) === '0.1'
}
