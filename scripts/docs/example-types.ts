// Compiles the manual's examples. They share one program with the sources of the package, which are read only once.
import path from 'node:path'
import ts from 'typescript-5'
import { entryPoints } from '../entry-points.mjs'
import type { Repository } from './repository.ts'

export interface TypedExamples {
  /** Also has every import path of the package. */
  readonly program: ts.Program
  /** By the code that a page shows. */
  readonly errors: ReadonlyMap<string, readonly string[]>
}

const unindented = (code: string) => `\n${code.replaceAll(/^ +/gm, '')}`

/** Skips excerpts of docs/examples and the starter, because the project's type check covers those files. */
export function typeExamples(repository: Repository, shown: ReadonlySet<string>): TypedExamples {
  const { root } = repository
  const inRoot = (file: string) => path.join(root, file).replaceAll(path.sep, '/')
  const written = ['docs/examples', 'apps/starter/src']
    .flatMap((folder) => repository.filesBelow(folder))
    .filter((file) => file.endsWith('.ts'))
    .map((file) => unindented(repository.read(file)))
  // Any other code is compiled in docs/examples, and can import its files.
  const files = new Map(
    [...shown]
      .filter((code) => !written.some((whole) => whole.includes(unindented(code))))
      .map((code, index) => [inRoot(`docs/examples/shown-${index}.ts`), code]),
  )
  const options: ts.CompilerOptions = {
    ...ts.convertCompilerOptionsFromJson(
      ts.readConfigFile(inRoot('tsconfig.json'), ts.sys.readFile).config.compilerOptions,
      root,
    ).options,
    paths: Object.fromEntries(entryPoints.map(({ name, folder }) => [name, [inRoot(`${folder}/index.ts`)]])),
    noUnusedLocals: false,
    noUnusedParameters: false,
  }
  const host = ts.createCompilerHost(options)
  host.readFile = (file) => files.get(file) ?? ts.sys.readFile(file)
  const program = ts.createProgram(
    [...files.keys(), ...Object.values(options.paths ?? {}).flat()],
    options,
    host,
  )
  return { program, errors: new Map([...files].map(([file, code]) => [code, errorsOf(program, file)])) }
}

function errorsOf(program: ts.Program, file: string): string[] {
  const source = program.getSourceFile(file) as ts.SourceFile
  return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
    ({ start = 0, messageText }) =>
      `line ${source.getLineAndCharacterOfPosition(start).line + 1}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`,
  )
}
