// The previous release's manual taught `compatibility: '0.7'`. That value is ignored, and an older one is refused.
import { invalidArgument } from './errors.ts'

const acceptedValue = '0.7'

/** An option of `open` and of the test kits. */
export interface RetiredSetting {
  /** Has no effect, so you can remove it. Any other value is refused: see docs/operations/upgrades.md. */
  readonly compatibility?: '0.7' | undefined
}

/** Checks the option, or else `ALTHING_COMPATIBILITY`. Throws `invalid-argument`. */
export function refuseOlderSetting(option?: unknown): void {
  const given = option ?? (globalThis.process?.env['ALTHING_COMPATIBILITY']?.trim() || undefined)
  if (given === undefined || given === acceptedValue) return
  throw invalidArgument(
    given === option ? 'compatibility' : 'ALTHING_COMPATIBILITY',
    given,
    `absent or '${acceptedValue}', because Althing now has one behaviour. Follow "Remove the compatibility setting" in docs/operations/upgrades.md`,
  )
}
