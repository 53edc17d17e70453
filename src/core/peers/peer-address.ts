import { errorText } from '../base/error-text.ts'
import { formatAddress, isLoopback } from '../contracts/address.ts'
import type { World } from '../contracts/world.ts'

export const loopbackAddress = '127.0.0.1:0'

/** Returns a listen address that can reach `hosts`, or else loopback. `option` names the setting that overrides it. */
export async function defaultPeerAddress(
  { network, logger }: Pick<World, 'network' | 'logger'>,
  hosts: readonly string[] | undefined,
  option: string,
): Promise<string> {
  try {
    const host = await network.localHostFor?.(hosts ?? [])
    if (host !== undefined) return formatAddress(host, 0)
  } catch (error) {
    logger.log('warn', 'could not find an address that other machines can reach; listening on loopback', {
      error: errorText(error),
      advice: `set ${option}`,
    })
  }
  return loopbackAddress
}

/** Words the advice for a peer that cannot be reached. */
export function unreachableAdvice(address: string, option: string): string {
  return isLoopback(address)
    ? `it listens on loopback, so if it runs on another machine, set ${option} there`
    : `if it is running, allow its port in the firewall or set ${option} there`
}
