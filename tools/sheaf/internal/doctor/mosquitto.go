package doctor

import "context"

// checkMosquitto looks in the local mosquitto's files for settings that lose messages. It warns
// whichever release is installed, because the next upgrade may bring an affected one.
func (d *doctor) checkMosquitto(ctx context.Context) {
	hazards, err := d.host.setup().MosquittoHazards()
	hazards = append(hazards, d.host.setup().RecipeHazards(ctx, d.path)...)
	for _, hazard := range hazards {
		d.warn(subjectMosquitto, plain(hazard.Repair), "%s", hazard.Problem)
	}
	switch {
	case err != nil:
		d.skip(subjectMosquitto, "not all of its files were checked: %v", err)
	case len(hazards) == 0:
		d.ok(subjectMosquitto, "no known problem was found in /etc/mosquitto")
	}
}
