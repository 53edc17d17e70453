import type { StartService } from '../service.ts'

/** Every worker runs all of these. */
export const services: readonly StartService[] = []
