import type { EffectRecord } from '../actor-keys.ts'

/** Releases 0.5 to 0.7 named the target of owned work in `onEnd`, and stored a notice for older hosts in `target`. */
export function upgradeEffect<Stored extends Partial<EffectRecord>>(stored: Stored): Stored {
  const { target } = (stored.onEnd ?? {}) as { readonly target?: string }
  return target === undefined ? stored : { ...stored, target }
}
