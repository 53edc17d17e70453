import { lateModule } from '../base/late-module.ts'
import type { ProcessReporterOptions } from '../block/process-reporter.ts'
import type { Clock } from '../contracts/world.ts'
import { type Place, placesOf } from './places.ts'

export const placeReportsPrefix = '/althing/resilience/admission/'

/** The admission metrics of one process, with an entry for each named queue (a {@link Place}). */
export interface PlaceReport {
  readonly program: string
  readonly places: readonly Pick<Place, 'name' | 'admitted' | 'shed' | 'expired' | 'waitedMs' | 'waiting'>[]
}

export function placeReport(clock: Clock, program: string): PlaceReport {
  return { program, places: [...placesOf(clock).byName.values()] }
}

/** Publishes the admission metrics of a process through the store, from its first shed request on. */
export function reportPlaces(
  parts: Pick<ProcessReporterOptions, 'store' | 'world' | 'keeper'>,
  program: string,
): { close(): Promise<void> } {
  const { clock } = parts.world
  const { shedListeners } = placesOf(clock)
  const report = () => placeReport(clock, program)
  let reporter: Promise<{ close(): Promise<void> } | undefined> | undefined
  const start = (): void => {
    reporter ??= lateModule(() => import('../block/process-reporter.ts')).then(
      ({ ProcessReporter }) =>
        new ProcessReporter({ ...parts, prefix: placeReportsPrefix, what: 'overload', report }),
      // Overload often comes with a shortage of file descriptors. The next shed request loads it again.
      () => (reporter = undefined),
    )
  }
  shedListeners.add(start)
  return {
    async close() {
      shedListeners.delete(start)
      await (await reporter)?.close()
    },
  }
}
