/*
 * Switches off one rule of the lease protocol (cluster/replica/lease.h), to
 * show that the rule is necessary and that the simulator notices its absence.
 * The linker redirects the calls that implement the rules, so the product has
 * no such switch.
 */
#pragma once

/* The number of the rule that is off, from 1 to 9; 0: none. */
extern unsigned lease_rule_off;
