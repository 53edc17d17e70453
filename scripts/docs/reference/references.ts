// The pages of docs/reference that end in a generated part. `npm run fix` writes them.
import { createProgram } from '../../../src/programs/command/program.ts'
import { typeExamples } from '../example-types.ts'
import type { Repository } from '../repository.ts'
import { commandReference, portReference } from './commands.ts'
import { environmentReference } from './environment.ts'
import { errorReference, errorsFile } from './errors.ts'
import { allMetrics, metricReference } from './metrics.ts'
import { optionReference } from './options.ts'

const marker = '<!-- npm run fix generates the rest of this page from the sources -->'

const generators = {
  'docs/reference/commands.md': async () => commandReference(await createProgram()),
  'docs/reference/ports.md': async () => portReference(await createProgram()),
  'docs/reference/environment.md': (repository) => environmentReference(repository.productCode()),
  'docs/reference/errors.md': (repository) => errorReference(repository.read(errorsFile)),
  'docs/reference/metrics.md': async () => metricReference(await allMetrics()),
  'docs/reference/options.md': (repository) =>
    optionReference(repository.root, typeExamples(repository, new Set()).program),
} satisfies Record<string, (repository: Repository) => string | Promise<string>>

type ReferencePage = keyof typeof generators

export const referencePages = Object.keys(generators) as ReferencePage[]

export function writtenPartOf(page: string): string {
  return (page.split(marker)[0] as string).trimEnd()
}

export async function regenerated(repository: Repository, file: ReferencePage): Promise<string> {
  const generated = (await generators[file](repository)).replaceAll(/ +$/gm, '').trimEnd()
  return `${writtenPartOf(repository.read(file))}\n\n${marker}\n\n${generated}\n`
}
