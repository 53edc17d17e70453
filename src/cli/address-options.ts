import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'

/** Runs `start`. If it cannot listen on one of `addresses`, the error names the option that gave that address. */
export async function namingOptions<T>(
  addresses: Readonly<Record<string, string | undefined>>,
  start: () => Promise<T>,
): Promise<T> {
  try {
    return await start()
  } catch (error) {
    if (!isAlthingError(error, 'unavailable')) throw error
    const { message, cause, details = {} } = error
    const address = details['address']
    const option = Object.keys(addresses).find((name) => addresses[name] === address)
    if (address === undefined || option === undefined) throw error
    throw new AlthingError('unavailable', `${message} (${option})`, { cause, details, outcome: 'none' })
  }
}
