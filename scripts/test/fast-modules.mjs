// A Vite plugin that lets the sources run about as fast under vitest as they do in the bundle.

// vitest turns each use of an import into a getter call on a dictionary, which V8 cannot inline. Once a module has run, its
// exports become plain values. V8 then gives the object a fixed shape, because it is a prototype.
const settlingExports = `
;{
  const { create, defineProperty, entries } = globalThis.Object
  for (const [name, value] of entries(__vite_ssr_exports__)) defineProperty(__vite_ssr_exports__, name, { value, writable: true })
  for (const _ in create(__vite_ssr_exports__)) break
}
`

/** For the modules below `folder`. They must have no import cycles. */
export function fastModules(folder) {
  return {
    name: 'fast-modules',
    enforce: 'post',
    transform(code, id) {
      if (!id.startsWith(folder) || !id.endsWith('.ts') || id.endsWith('.test.ts')) return undefined
      return { code: /^export (let|var) /m.test(code) ? code : code + settlingExports, map: null }
    },
  }
}
