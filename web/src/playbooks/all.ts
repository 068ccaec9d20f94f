import {read} from '../api/client'
import type {List, Playbook} from '../api/types'
import {useLoaded} from '../data/load'
import {holdPlaybook} from '../data/runs'

// Reads the playbooks for lists and choices. The built-in ones come last.

export const isBuiltin = ({name}: Playbook): boolean => name.startsWith('builtin.')

const readBuiltins = async (): Promise<Playbook[]> => (await read<List<Playbook>>('/playbooks', {builtin: 'true'})).items

/** useBuiltins is for a screen that polls the stored playbooks. The built-in ones do not change. */
export const useBuiltins = (): Playbook[] => useLoaded('built-in playbooks', readBuiltins, 0).value.value ?? []

export async function readPlaybooks(): Promise<Playbook[]> {
  const [stored, builtins] = await Promise.all([read<List<Playbook>>('/playbooks', {limit: 1000}), readBuiltins()])
  return [...stored.items, ...builtins]
}

/** isStartable is false for the playbook of holds, whose runs only a holder starts. */
export const isStartable = ({name}: Playbook): boolean => name !== holdPlaybook

export const readStartable = async (): Promise<Playbook[]> => (await readPlaybooks()).filter(isStartable)
