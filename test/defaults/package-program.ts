import path from 'node:path'
import ts from 'typescript-5'

/** The package's own sources, from these files on. Other packages' types and all comments are left out, which saves most of the time. */
export function packageProgram(files: readonly string[]): ts.Program {
  const options = {
    module: ts.ModuleKind.ESNext,
    target: ts.ScriptTarget.ESNext,
    lib: ['lib.esnext.d.ts'],
    types: [],
    strict: true,
    allowImportingTsExtensions: true,
    noEmit: true,
  }
  return ts.createProgram(files, options, {
    ...ts.createCompilerHost(options),
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
    resolveModuleNameLiterals: (names, from) =>
      names.map(({ text }) => ({
        resolvedModule: text.endsWith('.ts')
          ? { resolvedFileName: path.resolve(from, '..', text), extension: ts.Extension.Ts }
          : undefined,
      })),
  })
}
