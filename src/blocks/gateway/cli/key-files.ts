import { statSync } from 'node:fs'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { every } from '../../../core/contracts/every.ts'
import type { World } from '../../../core/contracts/world.ts'
import { expandHome } from '../../../world/home-folder.ts'
import { readPlainFile } from '../../../world/input-file.ts'
import { type Gateway, type GatewayOptions, replaceKeys } from '../gateway.ts'

/** The paths of the files that hold the gateway's cookie secrets and token keys, by the option that each fills. */
export type KeyFiles = Readonly<Partial<Record<'cookie' | 'token', string>>>

export function readKeyFiles({ cookie, token }: KeyFiles): Pick<GatewayOptions, keyof KeyFiles> {
  return {
    ...(cookie !== undefined && { cookie: { secrets: linesOf(cookie) } }),
    ...(token !== undefined && { token: { keys: readPlainFile(token) } }),
  }
}

/** Reloads each file within a second of a change. Skips a pipe, which can be read only once. */
export function followKeyFiles(world: World, gateway: Gateway, files: KeyFiles, ended: AbortSignal): void {
  for (const [option, file] of Object.entries(files)) {
    if (file === undefined) continue
    let applied: string | undefined
    const timer = every(world.timers, 1_000, () => {
      try {
        if (!statSync(expandHome(file)).isFile()) return timer.cancel()
        const keys = readKeyFiles({ [option]: file })
        if (JSON.stringify(keys) !== applied) replaceKeys(gateway, keys)
        applied = JSON.stringify(keys)
      } catch (error) {
        reportFailure(world, "could not reload the gateway's keys; keeping the last valid ones", error, {
          file,
        })
      }
    })
    ended.addEventListener('abort', () => timer.cancel())
  }
}

function linesOf(file: string): readonly string[] {
  return readPlainFile(file)
    .split(/\r?\n/)
    .map((line) => line.trim())
    .filter((line) => line !== '')
}
