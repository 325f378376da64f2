//! Tests of the resource definitions, the charts and the manual.

mod charts;
mod definition;
mod manual;
mod production;
mod reference;
mod resources;
mod rules;
mod subscription_rules;
mod wording;
