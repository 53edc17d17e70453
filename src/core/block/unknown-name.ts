// What an operation does about a name that does not exist.
import { AlthingError, ifError, isAlthingError } from '../contracts/errors.ts'
import { didYouMean, noSuchName } from '../contracts/no-such-name.ts'

type List = () => Promise<readonly { readonly name: string }[]>

/** Throws `not-found` unless the name is listed. Call it after an operation that changed nothing. */
export async function checkNameExists(kind: string, name: string, list: List): Promise<void> {
  const names = await namesIn(list)
  if (names !== undefined && !names.includes(name)) throw noSuchName(kind, name, names)
}

/** Creates a `catch` handler that adds the nearest name to a `not-found` error. */
export function suggestingName(name: string, list: List): (error: unknown) => Promise<never> {
  return async (error) => {
    if (!isAlthingError(error, 'not-found')) throw error
    // A failure of the list must not hide the caller's own error.
    const names = (await namesIn(list).catch(() => undefined)) ?? []
    if (names.includes(name)) throw error
    const { outcome, details } = error
    throw new AlthingError('not-found', error.message + didYouMean(name, names), { outcome, details })
  }
}

/** Returns `undefined` if the caller may not list the names. */
async function namesIn(list: List): Promise<string[] | undefined> {
  return (await list().catch(ifError('permission-denied')))?.map(({ name }) => name)
}
