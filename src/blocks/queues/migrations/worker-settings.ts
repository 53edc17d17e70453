import { isDeepStrictEqual } from 'node:util'
import { type QueueSettings, queueSettings, type StatedSettings, statedLimits } from '../queue-settings.ts'

/** Infers the options that a worker of 0.7 has set. It stores all settings, so these are the non-default ones. */
export function statedByOlderWorker(settings: QueueSettings | undefined): StatedSettings {
  if (settings === undefined) return {}
  const defaults = retriesAndResults(queueSettings())
  const own = Object.entries(retriesAndResults(settings))
  const changed = own.filter(([name, value]) => !isDeepStrictEqual(value, Reflect.get(defaults, name)))
  return { ...statedLimits(settings), ...Object.fromEntries(changed) }
}

function retriesAndResults({ attempts, backoff, results }: QueueSettings): StatedSettings {
  return {
    attempts,
    backoff,
    keepFor: results.forMs,
    'results.max': results.most,
    'results.data': results.data,
  }
}
