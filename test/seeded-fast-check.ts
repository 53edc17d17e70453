import { configureGlobal } from '../node_modules/fast-check/lib/fast-check.js'

// Tests get this for `fast-check`: each run tries the same cases, so that what fails was caused by a change. FAST_CHECK_SEED tries others.
configureGlobal({ seed: Number(process.env['FAST_CHECK_SEED'] ?? 1) })

export * from '../node_modules/fast-check/lib/fast-check.js'
