let underWayCount = 0

/** Loads a module when it is first needed. The simulator lets no time pass meanwhile: reading files takes real time, another in each run. */
export async function lateModule<Module>(load: () => Promise<Module>): Promise<Module> {
  underWayCount++
  try {
    return await load()
  } finally {
    underWayCount--
  }
}

export function isModuleLoading(): boolean {
  return underWayCount > 0
}
