import { createRequire } from 'node:module'

const requireHere = createRequire(import.meta.url)

/** The version of this package. */
export const version: string = (requireHere('althing/package.json') as { version: string }).version
