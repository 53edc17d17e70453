import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { CheckSpec } from './check-types.ts'

/** Runs an HTTP, TCP or script health check once. Resolves to a short note if it passes, and rejects if it fails. */
export async function runActiveCheck(
  { probes }: Pick<World, 'probes'>,
  spec: CheckSpec,
  signal: AbortSignal,
): Promise<string> {
  const { kind, target, timeoutMs } = spec
  const options = { timeoutMs, signal }
  switch (kind) {
    case 'http': {
      const { status } = await probes.http({ url: target }, options)
      const [first, last] = spec.expectStatus ?? [200, 299]
      // Never report the body: readers of the registry must not see data that only the checking node can reach.
      if (status >= first && status <= last) return `status ${status}`
      throw new AlthingError('unavailable', `status ${status}`)
    }
    case 'tcp':
      await probes.tcp(target, options)
      return 'connected'
    case 'script': {
      const { exitCode, output } = await probes.command([target, ...(spec.args ?? [])], options)
      const note = `exit ${exitCode ?? 'by a signal'}${output === '' ? '' : `: ${output.trim()}`}`
      if (exitCode === 0) return note
      throw new AlthingError('unavailable', note)
    }
  }
}
