import { CHARGE_KINDS, costOf, type CloudMachine } from '@holdfast/domain';
import { z } from 'zod';

export const amountView = z
  .object({ perHourMicros: z.int(), perMonthMicros: z.int() })
  .meta({ id: 'CostAmount', description: 'In millionths of the currency’s unit, without tax and traffic.' });

const costItem = z.object({
  kind: z.enum(CHARGE_KINDS),
  title: z.string(),
  count: z.int().meta({ description: 'Negative for what is given back.' }),
  price: amountView.optional().meta({ description: 'Of all `count` together. Absent if unknown.' }),
});

export const costView = z
  .object({
    currency: z.string().meta({ description: 'ISO 4217.' }),
    pricedAt: z.iso.datetime().meta({ description: 'When the cloud gave the oldest of these prices.' }),
    items: z.array(costItem).readonly(),
    total: amountView.optional().meta({ description: 'Absent if any item’s price is unknown.' }),
  })
  .meta({ id: 'Cost', description: 'Only on a cloud.' });

const machine = z.object({ region: z.string(), size: z.string(), cpuCount: z.number(), memoryBytes: z.number(), diskBytes: z.number() });

export const plannedMachine = machine.extend({ name: z.string(), accountId: z.string() }).meta({ id: 'PlannedMachine' });

export const cloudMachineView = machine.extend({ cost: costView }).meta({ id: 'CloudMachine', description: 'Only on a cloud: the machine as it was ordered.' });

export const viewCloudMachine = ({ charges, ...ordered }: CloudMachine): z.infer<typeof cloudMachineView> => ({
  ...ordered,
  cost: costOf(charges[0], charges),
});
