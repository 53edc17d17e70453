import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { World } from '../core/contracts/world.ts'
import { checkConsoleToken, newConsoleToken } from './http/access/console-token.ts'

/** In a data folder, so that the console's address outlasts a restart. */
const tokenFile = 'console.token'

/** `$ALTHING_CONSOLE_TOKEN`, or the token that is kept in the folder, or a new one. Throws `invalid-argument`. */
export function consoleTokenFor(dataFolder: string, world: Pick<World, 'random'>): string {
  const given = givenConsoleToken()
  if (given !== undefined) checkConsoleToken(given)
  return given ?? keptConsoleToken(dataFolder) ?? newConsoleToken(world)
}

export function givenConsoleToken(): string | undefined {
  return process.env['ALTHING_CONSOLE_TOKEN'] || undefined
}

export function keptConsoleToken(dataFolder: string): string | undefined {
  try {
    return /^[!-~]{16,}$/.exec(readFileSync(join(dataFolder, tokenFile), 'utf8').trim())?.[0]
  } catch {
    return undefined
  }
}

/** Only the folder's owner can read the file. A token from the environment is not written down. */
export function keepConsoleToken(dataFolder: string, token: string): void {
  if (token !== givenConsoleToken() && token !== keptConsoleToken(dataFolder))
    writeFileSync(join(dataFolder, tokenFile), `${token}\n`, { mode: 0o600 })
}
