import { fileURLToPath } from 'node:url'

/** A plugin that both Vite and Rolldown accept. */
export interface BuildPlugin {
  readonly name: string
  readonly enforce: 'pre'
  resolveId(specifier: string): string | undefined
  load(id: string): string | undefined
  transform(code: string, id: string): { readonly code: string; readonly map: null } | undefined
}

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url)).replaceAll('\\', '/')
const nothing = '\0lab-nothing'

/** Lets a browser build import the lab. Each file that uses `Buffer` gets an import of a stand-in, not a global. */
export function labAliases(): BuildPlugin {
  const sources = pathOf('../../../')
  const own = pathOf('./')
  // The lab places Chord's nodes and its key itself, so it never calls the WebAssembly hash.
  const aliases = new Map([
    ['node:crypto', `${own}crypto.ts`],
    ['xxhash-wasm', nothing],
  ])
  return {
    name: 'lab-aliases',
    enforce: 'pre',
    resolveId: (specifier) => aliases.get(specifier),
    load: (id) => (id === nothing ? 'export default undefined' : undefined),
    transform(code, id) {
      const path = id.replaceAll('\\', '/')
      if (!path.startsWith(sources) || path.startsWith(own) || !/\bBuffer\./.test(code)) return undefined
      return { code: `${code}\nimport { Buffer } from ${JSON.stringify(`${own}buffer.ts`)}\n`, map: null }
    },
  }
}
