import { chosenCompatibility, newestRelease } from '../../src/core/contracts/compatibility.ts'
import type { Compatibility } from '../../src/core/contracts/world.ts'

/** The options of every client in a soak: the newest setting, unless the seed or the environment has chosen another. */
export function setting(): { readonly compatibility: Compatibility } {
  return { compatibility: chosenCompatibility() ?? newestRelease }
}
