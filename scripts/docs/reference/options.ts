// The options reference: a table for each `…Options` type of the public API.
import ts from 'typescript-5'
import { commentOf, isPublic } from './api-entry.ts'
import { publicSymbols } from './api.ts'
import { inlineCode, paragraphs, table } from './markup.ts'

const printer = ts.createPrinter({ removeComments: true })

export function optionReference(root: string, program: ts.Program): string {
  const checker = program.getTypeChecker()
  return paragraphs(
    publicSymbols(root, program).flatMap(([importPath, symbols]) => {
      const sections = symbols
        .filter(({ name }) => name.endsWith('Options'))
        .toSorted((a, b) => a.name.localeCompare(b.name, 'en'))
        .flatMap((symbol) => {
          const rows = rowsOf(checker, checker.getDeclaredTypeOfSymbol(symbol))
          return rows.length === 0 ? [] : [`### ${symbol.name}`, table(['Option', 'Type', 'Meaning'], rows)]
        })
      return sections.length === 0 ? [] : [`## ${importPath}`, ...sections]
    }),
  )
}

/** Includes inherited options. Nested options with comments get rows of their own. */
function rowsOf(checker: ts.TypeChecker, type: ts.Type, prefix = ''): string[][] {
  return type.getProperties().flatMap((option) => {
    const node = option.declarations?.find(isPublic)
    if (node === undefined) return []
    const written = ts.isPropertySignature(node) ? node.type : undefined
    const nested = (written && ts.isUnionTypeNode(written) ? [...written.types] : [written]).find(
      (each) => each && ts.isTypeLiteralNode(each) && each.getText().includes('/**'),
    )
    const shown = written
      ? printer.printNode(ts.EmitHint.Unspecified, written, node.getSourceFile())
      : checker.typeToString(checker.getTypeOfSymbol(option))
    const name = prefix + option.name
    const row = [
      inlineCode(name) + (option.flags & ts.SymbolFlags.Optional ? '' : ' (required)'),
      inlineCode(shown.replace(/^Lenient<(.*)>$/, '$1').replaceAll(/readonly | \| undefined(?=;|$)/g, '')),
      commentOf(checker, option)
        .replaceAll(/\*example\*|```.*?```/gs, '')
        .replaceAll(/\s+/g, ' ')
        .trim(),
    ]
    return [row, ...(nested ? rowsOf(checker, checker.getTypeAtLocation(nested), `${name}.`) : [])]
  })
}
