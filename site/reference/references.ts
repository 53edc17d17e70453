// The parts of docs/reference that follow from the code.
import type ts from 'typescript-5'
import { createProgram } from '../../src/cli/program.ts'
import type { Repository } from '../repository.ts'
import { apiReference } from './api.ts'
import { commandReference, portReference } from './commands.ts'
import { environmentReference } from './environment.ts'
import { errorReference, errorsFile } from './errors.ts'
import { allMetrics, metricReference } from './metrics.ts'

// Both load modules, which the runner of scripts/site.mjs allows only until the site's code is imported.
const command = await createProgram()
const metrics = await allMetrics()

/** Markdown, by the page that it is appended to. */
export function referencesOf(repository: Repository, types: ts.Program): Map<string, string> {
  return new Map([
    ...apiReference(repository.root, types),
    ['docs/reference/commands.md', commandReference(command)],
    ['docs/reference/ports.md', portReference(command)],
    ['docs/reference/environment.md', environmentReference(repository.productCode())],
    ['docs/reference/errors.md', errorReference(repository.read(errorsFile))],
    ['docs/reference/metrics.md', metricReference(metrics)],
  ])
}
