let loadingCount = 0

/** Loads a module on first use. The simulator stops its clock meanwhile, since real load times vary between runs. */
export async function lateModule<Module>(load: () => Promise<Module>): Promise<Module> {
  loadingCount++
  try {
    return await load()
  } finally {
    loadingCount--
  }
}

export function isModuleLoading(): boolean {
  return loadingCount > 0
}
