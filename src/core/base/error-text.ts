import { isError } from './any-realm.ts'

/** The message of a failure, whatever was thrown. */
export function errorText(error: unknown): string {
  return isError(error) ? error.message : String(error)
}

/** Returns an error's stack trace, cut for storage. In the simulator it has no frames: see `World.isSimulated`. */
export function stackOf(error: unknown, world: { readonly isSimulated?: boolean }): string | undefined {
  if (!isError(error)) return undefined
  return (world.isSimulated === true ? String(error) : error.stack)?.slice(0, 8_000)
}
